// Package scrub reads a broker's replicated partitions in the background, and repairs the damaged segments of all its logs.
// It also copies back the records that a follower lacks because its topic has left remote storage.
//
//	I1  a repair takes a batch only from a copy that has it in the same leader epoch, and asks brokers in the current epoch
//	I2  all scans share one rate limit; a suspect partition does not wait for the periodic pass
//	I3  damage that cannot be repaired is reported once, and retried with a growing pause
//	I4  a partition with one replica is scanned only when it is suspect
//	I5  replicas whose committed records differ in their leader epochs are reported, and neither is changed
//	I6  a repair swaps in a whole verified copy of a segment through storage.Rewrite; a crash leaves the old one or the new one
//	I7  only a leader gives up records, once every other copy has answered that it lacks them, and after it has recorded the loss
//	I8  a repair removes no intact batch, unless the leader's whole log has just been read without a fault
//	I9  a compacted log takes batches from another stage of compaction only if no copy is whole, and after recording a possible loss
//	I10 a segment whose first batch the other replicas contradict is not kept; unless it is damaged anyway, that takes two in the ISR
//	I11 a pass goes on after a restart where it was; replicas that did not answer a question are asked again within askPause
//	I12 a repair changes the leader epoch of an intact batch only if no in-sync replica contradicts the new epoch
//
// A repair uses the first of these ways that applies:
//   - It copies the damaged batches from one other replica, or from remote storage. That is not throttled, and needs room for a copy of the
//     segment.
//   - It takes each batch from whichever copy has it.
//   - A follower empties its log and fetches it again (I8), if a segment may be the wrong file, cannot be opened, or was compacted
//     differently. Only Kafka's replication throttles apply, because a default limit would prolong the lack of a replica.
//   - A leader records a loss, and serves the rest (I7). It waits for a replica that is down, which may have the batches.
//
// A damaged follower goes on fetching meanwhile, because only a fetch response tells it to truncate. A partition is suspect when the
// cleaner finds corruption in it, or when a follower keeps fetching the same offset.
package scrub
