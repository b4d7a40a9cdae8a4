// Package health is the one model of a cluster's health. A View is what one node knows at one moment: its metadata, and who answers it.
// `quire cluster status`, `quire doctor`, the console, /metrics and /health all derive what they say of brokers, voters and
// partitions from a View.
//
//	I1  a replica on a broker that does not answer counts as missing, whatever the ISR says
//	I2  without an active controller the metadata may be old, so no partition is InSync
//	I3  a Report is OK only if everything was checked and nothing was found
//	I4  a node that has answered is never called down
//
// The package does no I/O and reads no clock. Package admin makes the views.
package health
