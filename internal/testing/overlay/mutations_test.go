package overlay

import "slices"

// A mutation removes one rule from a file under internal/.
type mutation struct{ rule, file, with, without string }

// historyMutations must be noticed by the replication histories.
var historyMutations = []mutation{
	{"an epoch keeps its start after an empty epoch", "storage/epochs.go", "(l[n-1].Epoch > e ||", "(l[n-1].Epoch > e || n < len(l) && l[n-1].Epoch == e ||"},
	{"an empty replacement is not elected", "replica/completeness.go", "if place == setAside {", "if false {"},
	{"a missing log is reported before it is recreated", "replica/loss.go", "return place != counted && place != candidate", "return place != newEpoch"},
	{"a loss is remembered across a restart", "storage/logdir/loss.go", "case s.marked, ", "case "},
	{"the high watermark waits for the ISR", "replica/isr.go", "hw = min(hw, f.LogEnd)", ""},
	{"the high watermark stands below min.insync.replicas", "replica/isr.go", "if len(t.members) < s.requiredISR() {", "if false {"},
	{"a follower joins the ISR only when it has caught up", "replica/isr.go", "f.LogEnd >= max(p.HighWatermark(), s.epochStart)", "true"},
	{"followers truncate by leader epoch", "replica/follower.go", "at.lastEpoch = s.log.Epochs().At(at.end - 1)", ""},
	{"a follower truncates to its own end of the epoch", "replica/follower.go", "min(Offset(d.EndOffset), end)", "Offset(d.EndOffset)"},
	{"a follower restarts below the leader's start", "replica/follower.go", "if Offset(r.LogStartOffset) >= asked.end &&", "if false &&"},
	{"a replica that has missed a tombstone is copied anew", "replica/removallimits.go",
		"p.staleIn.Store(int32(s.leaderEpoch))", "return true"},
	{"a fetch from before a loss joins no ISR", "replica/review.go", "[]event{foundLossInUse}", "[]event{foundLoss}"},
	{"a low high watermark hides no missed tombstone", "replica/removallimits.go", "(gotBatches && !complete)", "false"},
	{"a deposed leader acknowledges nothing more", "replica/leader.go", "hw = s.committed", ""},
	{"a leader notices an epoch that it lacks", "replica/read.go", "epoch < read.LastEpoch ||", ""},
	{"a truncation rewinds the producer state", "storage/truncate.go", "ps.LoadSnapshot(l.StartOffset(), end, l.expiryCutoff())", "0, error(nil)"},
	{"only a complete replica is elected", "cluster/controller/partitionchange.go", "i < 0 || ch.policy == logelection.Careful", "i < 0"},
	{"an answer holds in its leader epoch", "cluster/controller/comparison.go", "p.Leader < 0 && b.leaderEpoch == p.LeaderEpoch", "p.Leader < 0"},
	{"an answer holds in its broker epoch", "cluster/controller/registration.go", "c.ballots.forgetBroker(r.BrokerID)", ""},
	{"the last ISR member can be incomplete", "cluster/controller/partitionchange.go", "ch.incomplete = e.incomplete(p)", ""},
	{"an unclean restart leaves the ELR", "cluster/controller/registration.go",
		"removeBroker(r.BrokerID, !clean)", "removeBroker(r.BrokerID, !clean && false)"},
	{"a refused ISR change cannot succeed later", "replica/alterpartition.go", "p.propose(s, t.members, c.adding)", "t.pending = nil"},
	{"an ISR expansion names the broker epoch", "replica/alterpartition.go", "member.BrokerEpoch = t.follower(id).brokerEpoch", ""},
	{"a move waits until min.insync.replicas can spare the old replica", "cluster/controller/partitionchange.go", "if ch.needs(ch.removing) &&", "if false &&"},
	{"a move is not reverted while its new replica is needed", "cluster/controller/balancestep.go", "return !needed &&", "return (true || needed) &&"},
	{"only an empty broker is unregistered", "cluster/controller/balancestep.go", " || !s.cluster.Empty(id) || hasReplicas(img, id)", ""},
	{"an outdated ISR change is refused", "cluster/controller/alterpartition.go",
		"case proposal.PartitionEpoch < p.ISREpoch():", "case false:"},
	{"the high watermark waits for the leader's journal", "replica/leader.go", "appended = min(appended, s.log.SafeEnd())", ""},
	{"a follower syncs before it fetches", "replica/follower.go", "log != nil && log.SafeEnd() < log.EndOffset() {", "false {"},
	{"a log is synced before it is described", "replica/logreport.go", "if s.log.SafeEnd() < s.log.EndOffset() {", "if false {"},
	{"the journal is fsynced", "storage/journal/file.go", "vfs.SyncData(f.File)", "error(nil)"},
	{"a truncation ends the log's journal entries", "storage/truncate.go",
		"l.leaveJournal(); err != nil {\n\t\treturn err\n\t}\n\tdefer", "error(nil); err != nil {\nreturn err\n}\ndefer"},
	{"a checkpoint of the journal flushes its logs", "storage/journal/checkpoint.go", "err := s.owner.Flush()", "var err error"},
}

// journalMutations must be noticed by the journal histories.
var journalMutations = []mutation{
	{"a group that finds the journal full counts for nothing", "storage/journal/group.go",
		"if err == nil {\n\t\t\ts.synced", "if err == nil || errors.Is(err, errFull) {\ns.synced"},
	{"MakeDurable flushes what the journal lacks", "storage/journaling.go",
		"if l.trust.durableEnd() >= end {", "if l.trust.journaled() {"},
	{"the entries of a failed log are parked", "storage/journal/park.go", "if len(stuck) == 0 {", "if true {"},
	{"the journal waits for a durable mark", "storage/journalwriter.go", " && w.trust.takesEntries():", ":"},
}

// markerMutations must be noticed by the marker histories.
var markerMutations = []mutation{
	{"a commit marker commits no earlier transaction", "coordinator/markers.go", "if m.commit && m.version >= txn.V2 {", "if false {"},
	{"a write joins no earlier transaction", "coordinator/verify.go", "p.ID, p.Epoch); found {", "p.ID, p.Epoch); false && found {"},
	{"a repeated marker waits for the ISR", "coordinator/markers.go", "if errs[i] == nil {", "if errs[i] == nil && !m.resent {"},
	{"an abort marker is synced", "coordinator/markers.go", "if errs[i] == nil && !m.commit {", "if false {"},
}

// quorumMutations must be noticed by the quorum histories.
var quorumMutations = []mutation{
	{"voters count from their append", "cluster/quorum/write.go", "q.changeVoters()", "q.log.Commit(q.log.End())"},
	{"raft forgets a removed voter", "cluster/quorum/drive.go", "change(pb.ConfChangeRemoveNode, before, after)", ""},
	{"a restarted voter knows its vote", "cluster/quorum/raftstorage.go", "raftID(q.election.vote())", "raftID(-1)"},
	{"a voter without its log elects no stale candidate", "cluster/quorum/rejoin.go", "if q.rejoin == nil {", "if true {"},
	{"a truncation undoes a voters record", "cluster/metalog/log.go", "return v.Since > l.end", "return false"},
	{"a snapshot names the voters at its end", "cluster/metalog/snapshot.go", "l.votersAt(s.End)", "l.votersAt(l.end)"},
	{"a snapshot ends outside a transaction", "cluster/metalog/snapshot.go", " || s.InTransaction", ""},
	{"an append is flushed", "cluster/metalog/log.go", "{ return l.synced.Flush() }", "{ return nil }"},
}

// cleanerMutations must be noticed by the cleaner histories.
var cleanerMutations = []mutation{
	{"the cleaner follows a transaction across groups", "storage/cleaner/round.go",
		"c.rewrite(g, txns, end,", "c.rewrite(g, newTxnTracker(), end,"},
	{"an abort marker stays while its records do", "storage/cleaner/txns.go", "a.hasData = true", ""},
	{"an aborted record supersedes nothing", "storage/cleaner/round.go", "v.skip = txns.data(b)", "txns.data(b)"},
	{"a marker stays until its delete horizon", "storage/cleaner/pass.go", "v.orphanMarker && p.expired(b)", "v.orphanMarker"},
}

// snapshotMutations must be noticed by the histories of the remote metadata's snapshots.
var snapshotMutations = []mutation{
	{"no broker takes a part of a snapshot", "tiered/catalog.go", "if fresh.next < end {", "if false {"},
	{"a snapshot comes from the log", "tiered/snapshot.go", "c.replayAgain(ctx)", "c, error(nil)"},
	{"a snapshot says how far a log was deleted", "tiered/snapshot.go", "range p.deleted.Segments()", "range p.deleted.Segments()[:0]"},
	{"a snapshot keeps the fence of sweepers", "tiered/snapshot.go", "locator{tieredAt: p.tieredAt}", "locator{}"},
}

// simulationMutations must be noticed by the random seeds of the cluster simulation.
var simulationMutations = []mutation{
	{"a dead raft connection is replaced", "wire/peer/stream.go", "func() { s.probe(kind) }", "func() {}"},
	{"a silent connection is replaced", "wire/peer/silence.go", "if r.limit > 0 {", "if false {"},
	{"witnesses confirm a suspicion", "cluster/liveness/monitor.go", "case c.reports[thisNode] == reached || m.reported(c, reached): // keeps I5\n\t\treturn false", "case true:\n\t\treturn true"},
	{"a stalled broker gives up leadership", "cluster/controller/unfit.go", "if len(unfit)+len(stalled) == 0 {", "if true {"},
	{"a deposed controller says so before it writes", "cluster/quorum/slowdisk.go", "if !leads {", "if false {"},
	{"a vote is stored before it is sent", "cluster/quorum/electionstate.go",
		"voteStored && leadershipStored {", "(true || voteStored || leadershipStored) {"},
	{"metadata is flushed before it is acknowledged", "cluster/quorum/drive.go", "q.log.Flush()", "error(nil)"},
	{"a follower keeps what its leader holds", "hold/rule.go", "case f.diskFilling:", "case f.diskFilling || !f.leads:"},
	{"a read leaves erased records out", "storage/read.go", "(pending || (filter != nil && d.Remote()))", "(false && pending)"},
	{"remote segments are erased", "tiered/erase.go", "if err != nil || n == 0 {\n\t\treturn err\n\t}\n\tif err := storage.CheckRoom", "if true || n == 0 {\n\t\treturn err\n\t}\n\tif err := storage.CheckRoom"},
	{"an abandoned upload stays recorded", "tiered/tier.go", "if s.isUnfinished() && s.firstDeleted.IsZero() {", "if false {"},
	{"an erasure unlinks the segments that it replaced", "storage/filter.go", "err = l.removeUnused(name)", "_ = name"},
	{"a stray is compared with the leader", "replica/stray/evidence.go", "!sameBatch(last, leaders)", "leaders == nil"},
	{"a stray is compared by its last segment", "replica/stray/content.go", "s.last.LastOffset() > last.", "s.last.LastOffset() < last."},
	{"a dead letter is retried", "share/sharefetch/archive.go", "if end == due[0].First {", "if end = 1 << 62; false {"},
	{"a dead letter is on all in-sync replicas", "share/deadletter/produce.go", "Acks: -1,", "Acks: 1,"},
	{"a new leader keeps the dead letters that are due", "share/sharepartition/partition.go", "r.rejected = r.DeliveryCount < c.DeliveryLimit", "r.state = share.Archived"},
	{"an append ends a partition's idle time", "replica/waiter.go", "n.idle.end(true)", ""},
	{"a follower's high watermark ends a consumer's idle time", "replica/follower.go", "if p.HighWatermark() != hw ||", "if p.HighWatermark() < hw ||"},
	{"a retried batch waits for the ISR too", "replica/produce.go", "; mustWait {", "; mustWait && !a.Duplicate {"},
	{"a follower hides open transactions", "replica/readconsumer.go",
		"r, err = read.addBatches(", "if !leads {\nread.options.Limit = p.HighWatermark()\n}\nr, err = read.addBatches("},
	{"a late EndTxn does not end the next transaction", "coordinator/txn/end.go", "(t.state == Ongoing || t.state == Empty) && !current", "t.state == Empty && !current"},
	{"a remote segment lists aborts that end after it", "tiered/remotelog/upload.go", "u.Index.Aborted = append(", "if t.LastOffset >= u.End {\ncontinue\n}\nu.Index.Aborted = append("},
	{"a marker is on the ISR before its transaction completes", "coordinator/markers.go", "errs[i] = end.await(ctx)", "_ = end"},
	{"a share acknowledgement waits for its write", "share/sharefetch/partition.go",
		"return p.save(s, version)", "go p.save(s, version)\nreturn nil"},
	{"a snapshot has the next producer id", "metadata/records.go", "if i.nextProducerID > 0 {", "if false {"},
	{"a heartbeat without owned partitions revokes none", "coordinator/group/consumer/draft.go",
		"if !d.reported || d.owned.Touches(m.revoking) {", "if d.owned.Touches(m.revoking) {"},
	{"a backup reads group offsets before end offsets", "transfer/cut.go",
		"k.Groups, err = c.GroupOffsets(ctx, brokers, logs, false); err == nil {\n" +
			"\t\t\tk.Ends, err = c.ListOffsets(ctx, logs, client.HighWatermark)",
		"k.Ends, err = c.ListOffsets(ctx, logs, client.HighWatermark); err == nil {\n" +
			"k.Groups, err = c.GroupOffsets(ctx, brokers, logs, false)"},
	{"a pending offset is not stable", "coordinator/group/offsets/fetch.go", "if requireStable && g.unstable(", "if false && g.unstable("},
	{"a transaction's offsets are checked against the group", "coordinator/group/offsets.go", "by.Epoch == -1 && anonymous &&", "(anonymous || true) &&"},
	{"a heartbeat without tasks revokes none", "coordinator/group/streams/draft.go", "(d.owned == nil || d.owned.", "(d.owned."},
	{"coordinator topics follow a durable topic", "node/logconfig.go", "&& anyDurableTopic(img)", "&& false"},
	{"a durable write with acks=1 waits for the journal", "replica/produce.go", "acks == -1 || durable", "acks == -1"},
}

// damageMutations must be noticed by the damage histories of the cluster simulation.
var damageMutations = []mutation{
	{"records that an election dropped are a finding", "admin/findings/loss.go", "if !l.Acknowledged {",
		"if !l.Acknowledged && l.Cause != metadata.LossElection && l.Cause != metadata.LossTruncation {"},
	{"a missing first segment is damage", "storage/logfile/plan.go", "Size: 1, Health: Skipped}", "Health: Sound}"},
	{"a stray outlives a corrupt original", "replica/stray/compare.go", "err := e.Check(); err != nil", "err := e.Check(); false"},
	{"a read verifies older batches", "storage/verifiedread.go",
		"return ring != nil && ring.fresh.includes(pos)", "return true || ring != nil"},
	{"a gap that nobody can fill is reported", "replica/scrub/salvage.go",
		"m.lose(LostRange{next, end, kind})", "func(LossKind) error { return nil }(kind)"},
}

// accidentMutations must be noticed by the accident histories of the cluster simulation.
var accidentMutations = []mutation{
	{"a log starts where the metadata says", "node/loglimits.go", "return replica.ExpectedLog(b.quorum.metadataLog.Image(), tp, id)",
		"return replica.ExpectedLog(metadata.Empty(), tp, id)"},
	{"a start compares the segments with their list", "storage/logfile/inventory.go", "inv.merge(inv.List.Segments)", ""},
	{"a log from before a purge is copied anew", "replica/removallimits.go", "end < limits.PurgedTo", "end < min(limits.PurgedTo, 0)"},
}

// powerCutMutations must be noticed by the power cut histories of the cluster simulation.
var powerCutMutations = []mutation{
	{"one intact member rules out a loss", "metadata/logelection/loss.go", "return vouch(e.undisputedMembers())",
		"return vouch(e.undisputedMembers()) && len(keep(e.Replicas, Replica.intactMember)) >= 2"},
}

// registryMutations must be noticed by the histories of the schema registry.
var registryMutations = []mutation{
	{"a change is committed first", "schemaregistry/write.go", "p.AwaitCommit(ctx, epoch, next)", "p.AwaitCommit(ctx, epoch, 0)"},
	{"the highest id outlasts its schema", "schemaregistry/delete.go", "lastIDValue{c.state.lastID(context)}", "lastIDValue{}"},
	{"a replaced leader denies no schema", "schemaregistry/topic.go", "if !at.hasTopic() {", "if true {"},
}

// mirrorMutations must be noticed by the histories of mirrors.
var mirrorMutations = []mutation{
	{"a mirror holds markers until a cut", "mirror/copying/hold.go", "isMarker && c.hold.on &&", "isMarker && false &&"},
	{"a mirror follows the log start offset", "mirror/copying/writer.go", "start := min(s.p.sourceStart, end)", "start := min(0, end)"},
	{"a mirror follows the reset of a group", "mirror/copying/groups.go", "case isOwn:", "case isOwn && false:"},
	{"a failed first fetch confirms no stream", "mirror/copying/fetcher.go", "return nil, f.Source.Blame(err)",
		"if seenBefore.IsZero() { f.locked(func() { f.generation, f.w.seen = 0, f.asked }) }\nreturn nil, f.Source.Blame(err)"},
	{"a throttled fetch does not show that the log is unchanged", "mirror/copying/fetcher.go",
		"var seenBefore time.Time\n\tf.asked = time.Now()\n\tf.locked(func() { seenBefore,",
		"seenBefore := f.asked\nf.asked = time.Now()\nf.locked(func() { _,"},
}

// tableMutations must be noticed by the histories of tables.
var tableMutations = []mutation{
	{"a table has no aborted record", "tables/append.go", "case r.Outcome != logs.Committed:", "case false:"},
	{"a version that was created again does not count", "tables/iceberg/commit.go",
		"if objects.newest() != t.version ||", "if false &&"},
	{"an erasure drops the snapshots before it", "tables/iceberg/commit.go", "c.ForgetsRows && (", "false && ("},
	{"a snapshot keeps its files", "tables/iceberg/tidy.go", "used[key] = true", "_ = key"},
	{"an erasure spares later rows of its key", "tables/erase.go", "return &converted, nil", "return converted.Unbounded(), nil"},
}

// roundTripMutations must be noticed by the histories of round trips.
var roundTripMutations = []mutation{
	{"the home cluster keeps its configs", "mirror/copying/configs.go", "if c.IntoHome() {", "if false {"},
	{"the home cluster keeps its records", "mirror/copying/refresh.go", " || l.IntoHome() }", " }"},
	{"a mirror takes away what it has granted", "mirror/rights.go", "if isCopy {", "if false {"},
	{"a mirror copies erase requests", "mirror/copying/erasures.go", "if !c.Source.Quire {", "if true {"},
	{"a reversal adds the groups that were never copied", "mirror/switching/late.go",
		"return set || wasSet", "return set || wasSet || true"},
	{"a late schema gets a free version", "schemaregistry/merge.go", "m.live.state.nextVersion(v.subject), ", ""},
}

// takeoverMutations must be noticed by the histories of a mirror's operator.
var takeoverMutations = []mutation{
	{"a target has its own producer ids", "cluster/controller/producerids.go", "return ok && c.Value", "return false && ok && c.Value"},
	{"a reserved name refuses clients", "cluster/controller/mirror.go", `case k.value == "":`, "case false:"},
	{"a deleted topic stays handed over", "cluster/controller/mirror.go", "case taken:", "case taken && false:"},
	{"a mirror leaves a right revoked", "mirror/copying/security.go", "; len(handedOver) > 0 {", "; false {"},
	{"a reversal exports a whole transaction", "mirror/switching/export.go", "len(commits) > 0 &&", "false &&"},
	{"a reversal replaces a diverged topic", "mirror/switching/reverseplan.go", "f.Diverged() ||", "false ||"},
}

// clockMutations must be noticed by the cluster simulation when it steps wall clocks.
var clockMutations = []mutation{
	{"a follower's lag is measured on the monotonic clock", "replica/isr.go",
		"now.Sub(f.LastCaughtUp)", "now.Round(0).Sub(f.LastCaughtUp)"},
}

// A suite is a random test, and the mutations that it must notice within a number of seeds.
type suite struct {
	prefix    string // of the names of the subtests
	mutations []mutation
	seeds     string
	dir       string // under internal/
	arguments string // of the test binary
}

var suites = []suite{
	{"", slices.Concat(historyMutations, electionMutations), "50000", "replica", "-test.run TestHistories$ -noshrink"},
	{"", journalMutations, "2000", "storage/logdir", "-test.run TestJournalHistories"},
	{"", markerMutations, "500", "coordinator", "-test.run MarkerHistories"},
	{"", quorumMutations, "5000", "cluster/quorum", "-test.run TestHistories$ -noshrink"},
	{"", cleanerMutations, "2000", "storage/cleaner", "-test.run TestHistories$"},
	{"", snapshotMutations, "2000", "tiered", "-test.run TestSnapshotHistories"},
	{"", simulationMutations, "300", "testing/simulation", "-test.run Seeds"},
	{"damage: ", damageMutations, "100", "testing/simulation", "-test.run TestDamageHistories"},
	{"accident: ", accidentMutations, "100", "testing/simulation", "-test.run TestAccidentHistories"},
	{"power cuts: ", powerCutMutations, "500", "testing/simulation", "-test.run TestPowerCutHistories"},
	{"", registryMutations, "100", "testing/simulation", "-test.run TestSchemaRegistryHistories"},
	{"", mirrorMutations, "200", "mirror", "-test.run Histories"},
	{"", tableMutations, "200", "tables", "-test.run TestTableHistories"},
	{"takeover: ", takeoverMutations, "100", "mirror", "-test.run OperatorHistories"},
	{"round trip: ", roundTripMutations, "100", "mirror", "-test.run RoundTripHistories"},
	{"", clockMutations, "300", "testing/simulation", "-test.run Seeds -clock-steps"},
}
