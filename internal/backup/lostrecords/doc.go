// Package lostrecords chooses which records of a loss are written to their partition again. It reads nothing itself: a Selection is
// given the batches of the copies, and then those that the partition has now.
//
//	I1  a record is chosen only if the partition lacks it: at its offset, as a retry of its producer, and as a restored record
//	I2  a transactional record is chosen only if its commit marker was seen, or by the operator's Choice
//	I3  in a compacted topic, no record is chosen whose key has a later record that is not aborted, unless that is chosen too;
//	    only a committed one replaces it for good
//	I4  no record below the log start offset is chosen
//	I5  a Selection holds at most recordsMax records, without their contents
//	I6  a transaction whose commit marker was lost is chosen with its records from before the loss, once the partition has aborted them
//
// For records that were set aside, the commit marker of I2 may be in the new leader's log. The producer's next marker there counts only if
// it is a commit that raises the epoch by one, because any other may belong to another transaction. A corrupt batch may have been a marker,
// so the transactions that are open at it are skipped with it.
//
// Records are restored as non-transactional ones. Each loss has its own producer id, so the leader drops what two runs both send.
package lostrecords
