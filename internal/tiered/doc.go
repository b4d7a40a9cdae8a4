// Package tiered copies closed segments to an object store, reads them back and deletes them (KIP-405).
// Package remotelog decides which remote segments belong to a log, and when records expire.
//
//	I1  the order of __remote_log_metadata alone decides a segment's state; a broker acts only on records that it has read back
//	I2  a segment is recorded as started before its first object is written, and as deleting before one is removed
//	I3  a log learns of a segment only after all its objects are verified and it is recorded as finished
//	I4  a finished segment is deleted only below the log start offset or its epoch, or after its topic was deleted or left tiering;
//	    metadata that was recovered from a copy older than the upload proves neither; I9 is the only exception
//	I5  every byte that is read is checked against a checksum that is rooted in the segment's record
//	I6  the caches and the calls in flight are bounded, and no reader waits beyond its deadline
//	I7  a local segment is given up for its copy only when no sweeper from before the topic was last tiered can delete that copy
//	I8  only the cluster that owns the store uploads to it, and it deletes there only while one of its running brokers holds the claim
//	I9  a segment with erased records is deleted only after a copy without them is recorded as finished
package tiered
