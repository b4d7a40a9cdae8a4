// Package offsets stores committed offsets, and those that wait for the end of a transaction. Between calls:
//
//	I1  offsets change only by replay, except that TopicDeleted fills in missing topic ids. Replay with an Ahead gives the same state
//	I2  a group holds no topic without partitions
//	I3  a marker finds every group that has pending offsets of its producer
//
// Members are not known here: the caller says who may commit, and which topics are still consumed.
package offsets
