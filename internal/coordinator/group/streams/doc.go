// Package streams is the streams group protocol (KIP-1071), in which the coordinator assigns the tasks of a Kafka Streams
// application. Package topology has its computations. Between calls:
//
//	I1  only Replay changes a group's members, topology and assignments. A request works on a draft and returns the draft's records
//	I2  neither a member's epoch nor the assignment epoch exceeds the group epoch
//	I3  a task is active on at most one member, counting tasks pending revocation
//
// A streams group can replace an empty classic group. Offsets, consumer groups and share groups are not known here.
package streams
