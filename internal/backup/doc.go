// Package backup copies a cluster to an object store, and restores it with the same offsets.
//
// The package is a client: it runs in the command's process, not in a node. It reaches a broker by Kafka's requests and by
// private.BackupKey. That key's handler, api.Backup, pauses transaction commits, returns the revisions of logs, and appends restored
// batches. The controller creates a restored topic closed to clients, and the restore opens it when it is complete.
// Package transfer has the reader and the writer, which a mirror shares.
//
// docs/contributors/formats/backups.md describes the stored objects. The code uses these terms:
//
//	run       one execution of Create, finished or not. Its id is the backup's id
//	pack      an object that holds the batches of one fetch response
//	extent    consecutive batches of one partition in a pack
//	manifest  the object that lists a backup's topics, extents, group offsets and configs
//	round     one attempt of a run to copy the cluster up to a cut
//	cut       the end offsets and group offsets of one point in time. The last round's cut is the backup's point
//	revision  a value from the leader that stays the same while the log only grows at its end and loses records at its start
//
// The invariants:
//
//	I1  a backup is good while its "started" and "done" objects both exist. "done" is written after everything that the manifest
//	    names, and "started" is deleted first
//	I2  no object is written twice, and a run writes only under its own id
//	I3  prune deletes only packs that it listed before it listed the runs, and that no run with a "started" object names, pins or
//	    owns. A run pins the packs that it inherits, and then checks that its parent is unchanged
//	I4  at a paused point, every transaction has all its commit markers below the end offsets or none, and the group offsets
//	    include exactly the committed transactions. Group offsets are read before end offsets. The backup has every
//	    partition of its topics that a broker knew at the point
//	I5  a run inherits an extent only if the log with the same topic id has the same revision, or still has the same bytes.
//	    A round reads each partition from one log, in one leader epoch
//	I6  the last round found no gap in the offsets that it read, so compaction removed nothing in favour of a record after the point
//	I7  a gap may have held a tombstone or a marker. So after copying a gap, a run confirms the earlier extents as in I5, or warns
//	I8  a restore writes only to topics that it created closed, and only at their end. It continues a restore from another backup
//	    only if both backups have the same extents. It opens the topics last
//	I9  restored producer ids are those of the backup plus 2^48, a range that no cluster allocates
//	I10 a restored batch has no delete horizon, so its tombstones stay for delete.retention.ms after the target's first cleaning
//	I11 while the newest backup has MissingTopics compared with an earlier one, and nobody has accepted that, prune keeps the earlier one
//	I12 no default of the target makes a restored topic delete or refuse more records than it did at the source
//	I13 a topic is opened only after it has the Deny of its original, whatever its name
//	I14 a restore opens no topic whose retention would delete restored records at once, unless it was told to
//	I15 the packs of a backup hold no batch that the backup lacks, or that lies below its start offsets
//	I16 a restore leaves out the records that the requests in the store's newest backup erase
//	I17 before its first record, a restored topic has the originals that it had in the backup, and the topic of which it is a renamed copy
//
// Goroutines live only during a call: one per broker that is asked, and a bounded number that read, write or delete packs.
//
// How much a run reads for I5 depends on the source. If the revision is the same, it reads nothing. If the revision has changed, or a
// Quire broker gives none, it compares the batches up to the first difference. On Kafka, or a Quire that cannot pause, it compares only
// the last extent if no gap follows that extent, and otherwise all batches. Before Kafka 2.8 topics have no ids, so a run recognises a
// recreated topic by the last batch that it copied. docs/how-to/backup.md has the behaviour that users see.
package backup

import "github.com/quire-log/quire/internal/transfer"

// Short names for types of the lower layer.
type (
	Cluster     = transfer.Cluster
	Group       = transfer.Group
	GroupOffset = transfer.GroupOffset
	Point       = transfer.Point
)
