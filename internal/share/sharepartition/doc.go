// Package sharepartition is the state machine of one share partition: which of its records are available, acquired by a member,
// or complete. It uses no clock, network or disk. The caller passes in the time and a view of the log, and writes what Unsaved
// returns to the share coordinator. Between calls:
//
//	I1  the runs cover the offsets from the start offset to the end offset without gap or overlap, and the first is not complete.
//	    Offsets from the end offset on are available, so memory follows the records in flight
//	I2  an offset is acquired by at most one member, and only that member can acknowledge it
//	I3  an offset becomes complete only by an acknowledgement, by the delivery limit, or because the log has no record to
//	    deliver there. It then stays complete
//	I4  every change except an acquisition stays in Unsaved until Saved reports it as written
//	I5  in a group with a dead-letter topic, a record that is rejected or reaches the delivery limit is archiving: it is not
//	    delivered again, counts as in flight, and becomes complete only by Archive
//	I6  the lots ascend without overlap, and cover each offset in flight that has been delivered. None ends below the start offset
//	I7  with a back-off, a record whose delivery has failed is not acquired before Expire has found that its back-off is over.
//	    It counts as in flight, is stored as available, and holds up no other record
//
// A change takes effect in memory at once. The caller confirms an acknowledgement only when its Version is saved.
package sharepartition
