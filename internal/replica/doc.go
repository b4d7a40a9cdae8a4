// Package replica holds this broker's replicas. A leader tracks its followers, proposes ISR changes and
// moves the high watermark. A follower fetches from its leader and truncates by leader epoch.
//
// A client's batch goes through Partition.Produce, which returns the Ack to wait for, and a fetch goes through Partition.Read.
// Both make all of a replica's checks themselves. A refusal that has no more to say than Kafka's code for it is a *kerr.Error.
//
//	I1  only the leader of the current epoch appends for clients; the epoch is in the log's cache before its first batch
//	I2  high watermark <= log end offset, and it never falls while this broker leads
//	I3  a waiter is woken when an offset that it waits for is reached, leadership moves, or the partition goes
//	I4  locks are taken in this order: Partition.mu, isrTracker.mu, the log's; no network under any of them
//	I5  an image is published only after Apply of its delta returned, so a leader that this broker names takes a produce
//	I6  a log that lost records stays offline while the metadata still counts it as complete, also after a restart
//	I7  the high watermark waits for every replica that the controller may have in the ISR, and stands still
//	    while the ISR is smaller than min.insync.replicas
//	I8  a follower applies a fetch response only in the leader epoch and at the offset that it asked for
//	I9  a replica that lost its log, or flushed records of it, is not elected while another replica may have more,
//	    unless the controller has compared the logs
//	I10 only kafkarules.go decides whether a partition removes records by Quire's rules or by Kafka's
//	I11 a replica that a reassignment adds has flushed the records that it copied before it joins the ISR
//	I12 a change of a partition's offsets, leader or config ends an Idle; a session's requests count for an idle follower
//	    only until then, and only while the session has the partition
//	I13 only a partition without other replicas is deferred, and no caller of this package gets it before its log was tried
//	I14 the ISR check and the fetchers skip a partition only until it wakes its waiters, and for at most checkAllInterval
//	I15 a follower whose log lost records while the broker ran stays in the LOST directory until it has reached its former end
//	    or its leader's, or the leader epoch changes; if it finds itself in the ISR or ELR by then, I6 applies again
//	I16 a log is described to the controller only while it follows no leader, so that it does not change before the answer counts
//	I17 a leader's high watermark, a follower's fetch offset and the end described in an election never pass the log's SafeEnd
//	I18 a log with the fsync mark has on disk every record that it acknowledged since it was last in sync, and all before those,
//	    unless it is in doubt; a log with the cache mark has them too, though perhaps only in the page cache
//	I19 under Quire's rules, once DeleteRecords is acknowledged, no replica leads with those records
//	I20 a batch with a leader epoch that the partition never had is truncated only if the leader has deleted it or has a sound one
//	I21 a replica whose log is damaged is in the LOST directory while the ISR has another member
//	I22 a damaged log is emptied only outside the ISR and ELR, and then counts as one that lost records (I15)
//	I23 a follower truncates or empties a log with records that may have been acknowledged, and that the leader may lack, only after
//	    it has set them aside, or cannot and no loss waits for an operator; records below the partition's log start count as deleted
//	I24 under Quire's rules, no replica removes a record unless the metadata permits it; a follower proposes that only
//	    after its leader has confirmed its log
//	I25 a follower whose log ends below PurgedTo appends to it only in the leader epoch in which it was empty
//	I26 a replica that is behind, and that its leader can neither have in the ISR nor be adding to it, shares no fetcher with one that
//	    clients wait for, but for a first small read
//	I27 Produce returns a pending Ack for acks=all and for a durable log, also if the batch is a duplicate
//	I28 Read gives a consumer no batch from the high watermark on, nor with read_committed from the last stable offset on,
//	    whether the replica leads or follows
//
// # Limits
//
// The limits of I24 are explained in docs/decisions/0074. A new replica whose first copy was interrupted by a restart or a change of leader
// begins again (I25), because two leaders may have compacted differently. The cleaner keeps tombstones while this broker cannot be sure of
// the ISR, which is while it is behind the metadata log or knows no active controller, and for 5 s afterwards.
//
// When a cluster leaves Kafka's rules, the first limit is the highest start of the replicas, because the lowest would make most partitions
// copy expired records back. A recovered quorum forgets all limits, because the lost metadata may have had higher ones.
//
// # Fsyncs under the partition's lock
//
// Partition.mu keeps appends out while the role changes. A mark is fsynced under it only with a new leader epoch, a new log, a change of
// the flush settings, or a loss.
package replica
