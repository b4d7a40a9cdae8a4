// Package classic is the classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup, with a leader that assigns.
// A group changes first and writes its record afterwards. Between calls:
//
//	I1  the log holds the generation, protocol, leader, members and assignments. A load loses waiting requests, the rebalance
//	    state and timers, which members notice through heartbeats
//	I2  a JoinGroup is held only in PreparingRebalance, which a timer ends, and a SyncGroup only in CompletingRebalance
//	I3  every member can be found by its id, and its session runs
//	I4  outside PreparingRebalance, a group is Empty exactly if it has no members. If it has members, one of them leads
//	I5  a record with members and without a leader makes the group rebalance, after each load until a new generation is stored
//
// Offsets and the other protocols are not known here.
package classic
