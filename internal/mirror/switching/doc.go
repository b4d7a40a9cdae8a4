// Package switching changes which cluster of a pair the applications use.
//
// A Promotion opens copies once they equal their source, and a Failover opens them as they are. A Reversal then makes the former
// source the standby, and a Rehearsal gives the topics back to the mirror instead. A HomeChange exchanges the stored roles.
// Each is planned first, which changes nothing, and can be run again after an interruption at any step.
//
// The roles say only which cluster is home. Where a topic is in use follows from its states in both clusters, because topics move
// one by one, and a failover cannot write to the lost cluster. Of two open topics, the one with the higher private.Mirror.Created
// was opened last.
//
// The numbers of the invariants are those of package mirror. This package keeps I7, I12, I13 and I15.
//
// A Promotion can set a group's offsets only while the group has no members in the target. It waits for that before it closes the source,
// unless the group has committed its own offsets there.
//
// The end of a Rehearsal also deletes the opened topics to which nothing was written, because records may have been deleted or erased in
// them. It refuses a topic that could not be copied again in full.
package switching
