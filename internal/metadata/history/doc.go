// Package history derives from the metadata log why partitions changed their leader and ISR. The records
// carry no reasons, so a reason is inferred from what else the same batch changed.
//
//	I1  a partition keeps a bounded number of events; those that a later event supersedes go first
//	I2  changes that reached this node in a snapshot are unknown, and no event from before a snapshot explains the state after it
//	I3  the cluster keeps a bounded number of changes; leaders that change together for one cause are one change
package history
