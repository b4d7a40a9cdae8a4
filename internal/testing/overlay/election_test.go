package overlay

const (
	logFile     = "metadata/logelection/log.go"
	ruleFile    = "metadata/logelection/rule.go"
	waitFile    = "metadata/logelection/wait.go"
	lossFile    = "metadata/logelection/loss.go"
	lastISRFile = "cluster/controller/lastisr.go"
)

// electionMutations must be noticed by the replication histories.
var electionMutations = []mutation{
	{"election: the last epoch counts before the length", logFile, "position{l.LastEpoch(), l.End}", "position{0, l.End}"},
	{"election: the longer log of an epoch wins", logFile, "position{l.LastEpoch(), l.End}", "position{l.LastEpoch(), 0}"},
	{"election: an epoch without batches does not count", logFile, "case start == end, e.Start >= end:", "case false:"},
	{"election: the best log continues a member's", ruleFile, "return having(replicas, last)", "return replicas"},
	{"election: a log that was given up stays so", ruleFile, "return present", ""},
	{"election: so does one of a later epoch", ruleFile, "e.GivenUpEpoch > 0 &&", "false &&"},
	{"election: it waits for all replicas", waitFile, "(r.Complete || r.Log == nil)", "r.Complete"},
	{"election: it waits for a better log that is not live", waitFile, ":= !liveWins && slices", ":= !liveWins && false && slices"},
	{"election: two intact members suffice", waitFile, "len(witnesses) >= 2", "false"},
	{"election: one intact member does not", waitFile, "len(witnesses) >= 2", "len(witnesses) >= 1"},
	{"election: the only member suffices", waitFile, "(r.member() || e.MembersUnknown) &&", ""},
	{"election: without an ELR the only member does not suffice", waitFile, " || e.MembersUnknown", ""},
	{"election: any second replica lets one member lead", waitFile,
		"Replica.canLead), Replica.emptied)) < 2", "Replica.intactMember), Replica.emptied)) < 2"},
	{"election: a log in doubt is not intact", logFile, "l.sound() && !l.InDoubt", "l.sound()"},
	{"election: no replica stands in for a member that is starting", waitFile, "r.State == Starting || ", ""},
	{"election: a member that lacks a committed record is not confirmed", waitFile,
		"e.undisputed(e.liveWitnesses())", "e.liveWitnesses()"},
	{"election: a log that was given up proves no loss", lossFile,
		"e.givenUp(r) || len(having(winners, r.Log.committed())) == 0", "e.givenUp(r) && !r.member()"},
	{"election: the wait for a complete replica has no limit", waitFile, ":= !someComplete &&", ":= (true || someComplete) &&"},
	{"election: the wait has no limit if the last leader lost records", waitFile, " && !last.Log.Lost", ""},
	{"election: the time limit waits for a replica that is starting", waitFile, " && !e.AnswersDue()\n", "\n"},
	{"election: a deposed leader's tail can hide a loss", lossFile, "return e.knownCommitted(r)", "return r.Log.End"},
	{"election: an absent member may have more", lossFile, "len(e.mayHaveMore()) == 0 && e.vouchedFor()", "true"},
	{"election: a new controller goes on with the wait", "cluster/controller/comparison.go",
		"ch.last.WaitedMs = b.waited.Milliseconds()", ""},
	{"election: a replica that is left out leaves the last ISR", lastISRFile, "if commitsStop {", "if commitsStop || true {"},
	{"election: no leader is named among crashed brokers", lastISRFile, "if !needsNewISR ||", "if true || !needsNewISR ||"},
	{"election: a longer log leaves a possible loss standing", lossFile, " && l.End == last.Unclean.LostFrom", ""},
	{"election: only an intact log withdraws a loss", lossFile, "l.intact() && l.End ==", "l.End =="},
	{"election: an unheard replica answers before it follows", "replica/follower.go", " || p.owesAnswer(s)", ""},
	{"election: a loss is stored", "cluster/controller/write.go", "decide = c.withLosses(decide)", ""},
	{"election: a lower min.insync.replicas shrinks the last ISR", "metadata/draft.go", "cleared.derivedLastISR(p)", "p.LastISR()"},
	{"election: only a durable log has the fsync mark", "replica/vouch.go", "if s.log.Durable() {", "if true {"},
	{"election: a leader's loss is recorded at an old metadata.version", "metadata/rules.go",
		"i.allBrokers(runsQuire)", "false"},
	{"election: a smaller ISR commits only under the metadata's min.insync.replicas", "replica/isr.go",
		"t.shrunkIn = partitionEpoch", ""},
	{"election: an impossible epoch is replaced", "replica/badepoch.go", "if !found {", "if true || !found {"},
}
