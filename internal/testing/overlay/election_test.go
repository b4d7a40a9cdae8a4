package overlay

const (
	logFile     = "metadata/bestlog/log.go"
	ruleFile    = "metadata/bestlog/rule.go"
	waitFile    = "metadata/bestlog/wait.go"
	lossFile    = "metadata/bestlog/loss.go"
	lastISRFile = "cluster/controller/lastisr.go"
)

// electionMutations must be noticed by the replication histories.
var electionMutations = []mutation{
	{"election: the last epoch counts before the length", logFile, "position{l.LastEpoch(), l.End}", "position{0, l.End}"},
	{"election: the longer log of an epoch wins", logFile, "position{l.LastEpoch(), l.End}", "position{l.LastEpoch(), 0}"},
	{"election: an epoch without batches does not count", logFile, "case start == end, e.Start >= end:", "case false:"},
	{"election: the best log continues a member's", ruleFile, "return having(replicas, last)", "return replicas"},
	{"election: a log that was given up stays so", ruleFile, "return keep(replicas, current)", ""},
	{"election: the log start is a member's", ruleFile, "return starts[max(len(starts)-2, 0)]", "return 0"},
	{"election: it waits for all replicas", waitFile, "(r.Complete || r.Log == nil)", "r.Complete"},
	{"election: it waits for a better log that is not live", waitFile, "case !liveWins && slices", "case !liveWins && false && slices"},
	{"election: two intact members suffice", waitFile, "e.liveIntact() >= 2", "false"},
	{"election: one intact member does not", waitFile, "e.liveIntact() >= 2", "e.liveIntact() >= 1"},
	{"election: the only member suffices", waitFile, "membersSuffice := e.liveIntact() == 1", "membersSuffice := false"},
	{"election: the wait for a complete replica has no limit", waitFile, ":= !someComplete &&", ":= (true || someComplete) &&"},
	{"election: the wait has no limit if the last leader lost records", waitFile, " && !last.Log.Lost", ""},
	{"election: the time limit waits for a replica that is starting", waitFile, " && !e.AnswersDue()\n", "\n"},
	{"election: a deposed leader's tail can hide a loss", lossFile, "return e.knownCommitted(r)", "return r.Log.End"},
	{"election: an absent member may have more", lossFile, "vouchedFor && len(e.mayHaveMore()) == 0", "vouchedFor || true"},
	{"election: a new controller goes on with the wait", "cluster/controller/comparison.go",
		"ch.last.WaitedMs = b.waited.Milliseconds()", ""},
	{"election: a replica that is left out leaves the last ISR", lastISRFile, "if commitsStop {", "if commitsStop || true {"},
	{"election: no leader is named among crashed brokers", lastISRFile, "if !needsNewISR ||", "if true || !needsNewISR ||"},
	{"election: a loss is stored", "cluster/controller/write.go", "decide = withLosses(decide)", ""},
	{"election: a lower min.insync.replicas shrinks the last ISR", "metadata/draft.go", "cleared.derivedLastISR(p)", "p.LastISR()"},
	{"election: a missed DeleteRecords is remembered", "replica/deletion.go", "missed && offset > 0", "missed && false"},
	{"election: only a durable log has the fsync mark", "replica/fsyncmark.go", " && s.log.Durable()", ""},
	{"election: a leader's loss is recorded at an old metadata.version", "metadata/elections.go",
		"if len(replicas) < 2 {", "if len(replicas) < 2 || i.MetadataVersion() < DirectoriesLevel {"},
	{"election: a smaller ISR commits only under the metadata's min.insync.replicas", "replica/isr.go",
		"t.shrunkIn = partitionEpoch", ""},
	{"election: an impossible epoch is replaced", "replica/badepoch.go", "if !found {", "if true || !found {"},
}
