// Package stray has the one rule for the directories that hold a partition's records and are no replica: -stray, -future and
// -delete. Package logdir makes, lists and removes them.
//
//	I1  each of them is listed with its size and the reason why it stays, until it is gone
//	I2  a broker removes one by itself only on evidence that no record is lost: it has none; the broker has replayed the deletion
//	    of its topic, or of its replica while it ran; the partition's leader has committed its last batch (both with I5); or it deleted
//	    up to its end, and the broker has replayed the deletion of its replica or its records are older than retention.ms.
//	    That the metadata does not assign it is no evidence, also to a running broker, since the metadata may have been rolled back
//	I3  one that has such evidence is removed by the next sweep, which starts within pauseMax, or after its delay if it is a -delete
//	    directory; that delay is skipped under retention.exact, for an erasure, and on a broker that is being decommissioned
//	I4  under retention.exact, a segment of one that stays is removed once all its records have expired
//	I5  a copy is deleted only if two replicas in sync remain, or the remaining one was copied from it, or the leader has sent each of
//	    its committed batches with a valid checksum; the last does not count while the partition has a loss that is not acknowledged,
//	    and then neither does the removal of a replica that was out of sync
//	I6  instead of I2, a copy of what an election dropped stays for tailAgeMin and tailListedMin,
//	    and while its partition has an unacknowledged loss
//	I7  a sweep removes erased keys from such a copy; not even an operator removes a -stray directory during such a loss
//
// Kafka deletes a directory that the metadata does not assign. But after a rollback of the metadata it can be the only copy, even if the
// partition looks healthy and has the same offsets and epochs. The price of I2 is that an operator must delete some directories: if the
// broker got only a snapshot from after the topic's deletion, or if the last batch was never committed or is compacted away.
//
// I5 exists because the bytes of a remaining replica may have gone bad since they were written. It costs one read of the partition. In a
// compacted or erased log, it checks only the batches that the leader still has.
package stray
