// Package backup copies a cluster to an object store, and restores it with the same offsets. It runs in the command, not in a
// node, and reads records by Kafka's own protocol. docs/reference/formats/backups.md describes the objects.
//
//	I1  a backup is good while its started and done objects both exist; done is written after all that the manifest names,
//	    and started is deleted first
//	I2  no object is written twice, and a run writes only under its own id
//	I3  prune deletes only packs that it listed before the runs, and that no run with a started object names, pins or owns;
//	    a run pins what it inherits, and then checks that its parent is unchanged
//	I4  at a paused point, every transaction has all its commit markers below the end offsets or none, and the group offsets
//	    include exactly the committed transactions; group offsets are read before end offsets; the backup has every
//	    partition of its topics that a broker knew at the point
//	I5  a run inherits an extent only if the log of the same topic id has the same revision, or still has the same bytes; a round
//	    reads one log, in one leader epoch
//	I6  the last round found every offset that it read, so compaction removed nothing in favour of a record after the point
//	I7  after copying a gap, which may have held a tombstone or a marker, a run confirms the earlier extents as in I5, or warns
//	I8  a restore writes only to topics that it created closed, and only at their end; it continues from another backup only
//	    if that has the same extents; it opens the topics last
//	I9  restored producer ids are those of the backup plus 2^48, which no cluster allocates
//	I10 a restored batch has no delete horizon, so its tombstones stay for delete.retention.ms after the target's first cleaning
//	I11 while the newest backup has a Loss against an earlier one, and nobody has accepted that, prune keeps the earlier one
//	I12 no default of the target makes a restored topic delete or refuse more than it did at the source
package backup
