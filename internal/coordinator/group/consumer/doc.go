// Package consumer is the consumer group protocol (KIP-848), in which the coordinator assigns. A consumer group also serves members
// of the classic protocol, and converts from and to a classic group while it is live. Between calls:
//
//	I1  only Replay changes a group, apart from its timers. A request works on a draft and returns the draft's records
//	I2  neither a member's epoch nor the assignment epoch exceeds the group epoch
//	I3  at most one member holds a partition, as either assigned or pending revocation
//	I4  a member's session runs from the Then of its first heartbeat, or from Loaded
//	I5  a heartbeat resolves its member's regular expression if a topic was created or deleted, or the refresh interval has
//	    passed, since that expression was last resolved
//	I6  a member that is told to revoke, rejoin or sync does so within its rebalance timeout, or is removed
//
// Offsets, share groups and streams groups are not known here.
package consumer
