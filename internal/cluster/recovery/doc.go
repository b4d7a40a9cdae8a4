// Package recovery makes one node the only voter of a cluster that has lost its controller quorum. See docs/decisions/0046.
//
//	I1  only Plan.Apply writes, so a plan can be made while the node runs
//	I2  the new quorum starts from the best copy of the metadata log: that with the highest epoch, and then the highest offset
//	I3  no plan is completed while a former voter answers as the leader
//
// The package keeps no goroutine running. Settings and listeners are not known here. Package metalog writes the new log.
//
// A node tells by a log's end offset which quorum wrote it. The epoch cannot show that, because a raft node adopts any higher one that it
// hears of. The recovered voter refuses its first start if it finds a leader of the former quorum.
//
// A running node whose metadata log is newer than the recovered copy stops, because it would take the topics that the snapshot lacks as
// deleted, and remove their logs. A starting broker only renames such logs to stray directories.
package recovery
