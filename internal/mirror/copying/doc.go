// Package copying gives a target the records, group offsets, topic configs, rights and erase requests of its source.
//
// Start runs a mirror, which is a Copier with a lease and periodic tasks. A promotion runs a Copier of its own for the last records.
//
// A Copier has goroutines that fetch from each source broker, one that writes to each target broker, and a few periodic ones.
// All end with its context. Batches wait between them in memory, which queuedBytesMax, heldBytesMax and windowMax bound.
//
// The numbers of the invariants are those of package mirror. This package keeps I1 to I6, I14, and I16 to I19.
//
// For I2, the last batch is compared after every error, leader change or new fetch session. If the source lacks fetch sessions or topic
// ids, it is also compared after any second without an answer. The running mirror asks one broker at a time for metadata, because asking
// all would cost too much.
//
// If the source has deleted records before they were read, the open transactions are aborted at the skipped offsets. With too few of those,
// one stays open until its producer's next marker or the promotion, and Verify reports it.
//
// The offsets of a group that also reads a promoted topic are still copied for its other topics, or it would read those again later. While
// only some topics are open, a right that the source withdraws is withdrawn even if a moved application may need it, because an operator
// notices a refusal, and does not notice a leak. A password that was set in the target ends the mirror's say over that user.
package copying
