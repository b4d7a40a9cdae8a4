// Package topology holds the computations of streams groups (KIP-1071): the partition counts of a topology's internal
// topics, and the assignment of its tasks. Package streams keeps the state.
//
//	I1  every task is active on exactly one member, and members' active tasks differ in number by at most one
//	I2  a process has a task at most once, whether active or standby
//	I3  an active task moves only if its member has more than an even share
//	I4  results depend only on the arguments, which are not changed
//
// A task stays with its member if the balance allows, and otherwise prefers a member that has its standby.
package topology
