// Package metalog stores a node's copy of __cluster_metadata-0: its batches and snapshots, the voters that they list, and the
// metadata image of the committed records. Package quorum decides what is appended and what is committed. A Log runs two
// goroutines: one replays committed batches, and one writes snapshots.
//
//	I1  from the base snapshot on, offsets have no gaps and leader epochs never fall
//	I2  an image holds committed records only
//	I3  a snapshot ends at the end of a batch, outside any metadata transaction, and names the voters at that offset
//	I4  a log that contradicts the newest snapshot, or ends before it, is emptied when it is opened
//	I5  after an error other than a full disk, nothing more is written or replayed
//	I6  a recovery reuses no offset, leader epoch or producer id that the former quorum is likely to have used
//	I7  Flush stores where the fsync ended before it returns, so a start may cut whatever is invalid from there on
package metalog
