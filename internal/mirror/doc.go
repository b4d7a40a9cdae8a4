// Package mirror keeps a live copy of another cluster's topics, with the same offsets, and opens the copy to producers.
//
// It is a client of both clusters, and runs in the command's process. All its state is in the target: the state of each topic in the
// metadata (private.Mirror), the end of each log, and the records of metadata.MirrorTopic. docs/decisions/0087 has the reasons.
//
// This package has what all parts share: a Link between two Sites, the Survey of a site's topics, the state log with its records, and
// the roles. Each of these packages builds on it, and on those before:
//
//	comparing  finds out where two logs, and the clusters' other contents, differ
//	copying    runs the mirror
//	switching  promotes, fails over, reverses, and ends a rehearsal
//
// The invariants span these packages, so they are numbered here, and the tests that run two clusters are here too.
//
//	I1  a copy gets the batches below the source's high watermark, at their offsets and in their order. Nothing truncates it.
//	    It also gets abort markers and empty batches, at offsets that the source has deleted and when it is opened.
//	    The copy of _schemas then gets a record that skips ids
//	I2  whenever the source's log could have been replaced, the copy's last batch is compared with it before the copy changes again
//	I3  before batches that follow a gap are written, the partition is marked as unchecked, and so it is after a loss in the target.
//	    Only a comparison of all its records removes the mark, and a promotion waits for that
//	I4  a stopped partition gets no batches, log start offsets or group offsets
//	I5  a group's offset is never set beyond the copy's end, nor while the group has members. One that others have committed in
//	    the target is replaced only by a higher one that is new at the source, or if it is from before a reversal
//	I6  Run.Whole means that every transaction has all its markers in the copy or none, and that the group offsets match
//	I7  a promotion opens a topic only after it has reached the source's end of one idle moment, and each group has the source's
//	    offset or one of its own. It reports the records that the source got later, and warns of those that have expired only in
//	    the copy. For topics that were open before, it also reports the groups that have since moved at a source that is not closed
//	I8  safety does not depend on the lease: appends, changes of state and consumers' offsets are conditional at the brokers
//	I9  a chosen topic of the source has a copy, is reserved for one, or is handed over. No check of all topics passes without the copy,
//	    unless the source's topic has been out of use since it was handed over
//	I10 what is handed over is not copied again. From then on, no ACL or user is added a second time, and a group that reads such a
//	    topic keeps what others change in the target. A deleted one returns when it moves at the source, or with a promotion
//	I11 a check reads each partition at the leader with the highest epoch that any broker of the source names.
//	    Each live broker must answer. A Quire source is instead believed by the newest metadata that arrives within a second
//	I12 a reversal turns a topic into a copy only if its logs are prefixes of their successors. It deletes any other only after it has
//	    exported or restored each committed record that the successor has never had, and exported those below the successor's start.
//	    If the successor deletes records sooner, it exports them all
//	I13 after a rehearsal, a switch or a failover and the way back, the main cluster has the records, group offsets, schemas, users
//	    and ACLs that it would have had without them, but for those that a command has named
//	I14 a mirror copies nothing into its source's main cluster, nor into the former one before a reversal
//	I15 the end of a rehearsal deletes only what was written since the topics were opened, and what a new copy gets again or would drop
//	I16 one cluster of a pair is home, wherever the applications run. A mirror into it changes no config of a topic, and does not
//	    raise the start of a log that has records
//	I17 a copy gets the ACLs of its topic before it exists. A user or ACL that was copied, in either direction, follows the source
//	    while it gives access to a copy, or no topic is open. No other is changed or removed, nor is the mirror's own login
//	I18 a key that is erased from a topic is erased from its copy, up to the same offsets, before a promotion opens that. A reversal
//	    erases it from the successor too, and neither restores nor exports a record that either cluster has erased
//	I19 outside the home cluster, a copy fsyncs as often as its source, and waits for as many replicas if it has them
//	I20 a copy gets the metadata.Originals of its source before its first record, and later ones before a promotion opens it
//
// Every change of a default broker config makes the brokers reconfigure all logs. So only a copy's state is such a config, and values that
// change often, such as the lag, are records. A deleted copy's name is reserved in the same batch as its deletion.
//
// A source that is down cannot say which ids it has given out. So with its first copy, the target switches to a random range of producer
// ids, and its existing transactional ids keep theirs. Schema ids have too few bits for that, so the target's registry skips a million when
// _schemas is opened. A standby without that copy skips none, and neither does Confluent's registry.
//
// Each cluster stores its role once it is a target, because a mirror may have no right to write to its source. The newer record applies. A
// pair without stored roles gets them from its topics' states. After two reversals those are ambiguous, and both clusters count as home.
package mirror
