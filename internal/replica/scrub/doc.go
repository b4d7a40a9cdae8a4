// Package scrub reads a broker's replicated partitions in the background, and repairs corrupt batches from other replicas.
//
//	I1  a repair never truncates, and takes batches only from a member of the ISR in the same leader epoch
//	I2  all scans share one rate limit; a suspect partition does not wait for the periodic pass
//	I3  damage that cannot be repaired is reported once, and retried with a growing pause
//	I4  a partition with one replica is not read
//	I5  replicas with different committed records are reported, and neither is changed
//	I6  a repair swaps in a whole verified copy of a segment through storage.Rewrite; a crash leaves the old one or the new one
package scrub
