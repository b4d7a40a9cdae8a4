// Package transfer reads batches, group offsets and configs from a cluster, and writes them to another with the same offsets.
// It is the client side that backups, restores and mirrors share. The source may run Apache Kafka; the target runs Quire.
//
//	I1  at a paused Cut, every transaction has all its commit markers below the end offsets or none, and the group offsets include
//	    exactly the committed transactions. Group offsets are read before end offsets
//	I2  a written batch has the producer id of its source plus 2^48, a range that no cluster allocates
//	I3  a written batch has no delete horizon, so its tombstones stay for delete.retention.ms after the target's first cleaning
//	I4  a write names the offset at which its log must end, so one that is repeated or late changes nothing
package transfer
