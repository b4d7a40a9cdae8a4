// Package share is the state machine for one partition of __share_group_state: the durable delivery state of share partitions,
// in Kafka's snapshot and update records. It uses no clock, network or disk. The caller appends the records that a Shard returns,
// replays them, and holds back results until they are committed. Between calls:
//
//	I1  state changes only in Replay
//	I2  a share partition's batches are sorted, disjoint, and not below its start offset
//	I3  writes commute and may be repeated: a start offset only rises, and an offset whose delivery has ended stays so.
//	    Only Initialize and Delete go back
//	I4  after a Read in a leader epoch, reads and writes of earlier epochs are refused
//	I5  replaying the log from FirstNeeded gives the same state as replaying all of it
//
// Members and acquisition locks are not known here.
//
// Every five minutes the coordinator snapshots idle share partitions, and deletes the records that snapshots have replaced.
package share
