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
package health
