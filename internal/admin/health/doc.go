// Package health decides the state of a cluster's brokers, voters and partitions. It works on a View, which is what one node knows
// at one moment: its metadata, and which other nodes answer it. `quire cluster status`, `quire doctor`, the console, /metrics and
// /health all use a View, so they agree.
//
//	I1  a replica on a broker that does not answer counts as missing, whatever the ISR says
//	I2  without an active controller the metadata may be old, so no partition is InSync
//	I3  a Report is OK only if everything was checked and nothing was found
//	I4  a node that has answered is never called down
//
// The package does no I/O, reads no clock and runs no goroutines. Package admin builds the views.
//
// A view includes fenced brokers and dedicated controllers, because a hung disk is a common reason to be fenced. The asking node compares
// the clocks of all answers, because no node can tell by itself whose is wrong. The age of records comes from the leader's monotonic clock,
// because producers choose their timestamps. Records from before its leadership count by their timestamps for a group's lag, but never for
// a hanging transaction. The metric quire_group_lag_seconds always uses timestamps, as retention does.
package health
