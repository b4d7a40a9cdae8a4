// Package share is the membership protocol of share groups (KIP-932), and their record of which partitions have state in the share
// coordinator. Between calls:
//
//	I1  only Replay changes a group, apart from its timers. A request works on a draft and returns the draft's records
//	I2  neither a member's epoch nor the assignment epoch exceeds the group epoch
//	I3  a topic is not being deleted and initialized at the same time
//
// Delivery state and the other protocols are not known here.
package share
