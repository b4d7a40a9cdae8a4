// Package tiered copies closed segments to an object store, reads them back and deletes them (KIP-405). It also rewrites remote
// segments to erase keys. Package remotelog decides which remote segments belong to a log, and when records expire.
//
// The topic __remote_log_metadata records the state of each remote segment, and a catalog is one replayed partition of that topic.
// The leader of a tiered partition uploads and deletes its segments. When a topic is deleted or stops being tiered, the leader of
// the catalog's partition deletes the segments instead; the code calls that broker the sweeper.
//
//	I1  the order of __remote_log_metadata alone decides a segment's state. A broker acts only on records that it has read back
//	I2  a segment is recorded as started before its first object is written, and as being deleted before an object is removed
//	I3  a log learns of a segment only after all its objects are verified and it is recorded as finished
//	I4  a finished segment is deleted only if it lies below the log start offset or the log's first leader epoch, or after its topic
//	    was deleted or stopped being tiered. Cluster metadata that was recovered from a copy older than the upload is no proof of
//	    that. I9 is the only exception
//	I5  every byte that is read is verified by a chain of checksums that begins in the segment's metadata record
//	I6  the caches and the calls in flight are bounded, and no reader waits beyond its deadline
//	I7  a local segment is deleted in favour of its copy only when no sweeper with outdated cluster metadata can delete that copy
//	I8  only the cluster that owns the store uploads to it, and it deletes there only while one of its running brokers holds the claim
//	I9  a segment with erased records is deleted only after a copy without them is recorded as finished
//	I10 records of __remote_log_metadata are deleted only before a snapshot that all replicas have, and that says the same.
//	    No broker acts on a part of one
//	I11 an abandoned upload stays recorded until one broker has deleted its objects twice, lateArrivalWait apart. So an object that
//	    arrives within that time is deleted, whichever brokers stop
//
// Until the node stops, Manager.Run schedules the tasks, and a second goroutine maintains the claim on the store. Further goroutines
// end with their work: one per partition that is being checked, one per upload and for each of its objects, one per cache entry that is
// loading, and the tests of the store.
//
// If the store does not confirm an upload's CRC-32C, the broker reads the object back. The objects of an abandoned upload can arrive late,
// from an earlier leader or from a request that has timed out. So a broker ends its uploads within a minute after it stops leading, a new
// leader starts the wait of I11 again, and the broker that made a failed upload also deletes it twice.
package tiered
