package logelection

import (
	"slices"
	"time"
)

// AnswerWait is how long an election that could go without a replica still waits for its answer.
const AnswerWait = 4 * time.Second

// A Policy says how much an election may put at risk.
type Policy uint8

const (
	// Careful is the default. It goes without a replica that may have more only when the time limit has ended.
	Careful Policy = iota
	// Unclean takes the best live log once the running brokers have answered.
	Unclean
	// Forced takes the best live log at once, even one that lost records.
	Forced
)

// Winner returns the broker to elect now, or -1. keeps I2, I3
func (e *Election) Winner(policy Policy) int32 {
	nobodyAwaited := len(e.Awaited()) == 0
	waitEnded := e.WaitLeftMs == 0
	if nobodyAwaited || waitEnded || policy == Forced {
		return e.Best()
	}
	answersDue := !e.AnswersOverdue && e.AnswersDue()
	someWithoutLoss := slices.ContainsFunc(e.Replicas, func(r Replica) bool { return r.canLead() && !r.Log.Lost })
	if policy == Unclean && someWithoutLoss && !answersDue {
		return e.Best()
	}
	return -1
}

// Awaited returns the replicas that the election waits for.
//
// Once enough have answered, it still gives the others a few seconds. Nodes return from a power cut at about the same time, and each
// further log protects against a disk that was rolled back or that lied about an fsync.
func (e *Election) Awaited() []Replica {
	if awaited := e.mayHaveMore(); len(awaited) > 0 {
		return awaited
	}
	return keep(e.Replicas, func(r Replica) bool { return r.silent() && !e.AnswersOverdue })
}

// mayHaveMore returns the replicas that may have committed records which no live one has. keeps I2
//
// A witness has them all, unless its disk was rolled back or its last write was damaged. Both look like a crash. Of two,
// at least one is right, unless both are in doubt.
func (e *Election) mayHaveMore() []Replica {
	if witnesses := e.liveWitnesses(); len(witnesses) >= 2 && vouch(witnesses) {
		return nil
	}
	confirmed, winners := e.oneMemberSuffices(), e.winners()
	liveWins := slices.ContainsFunc(winners, Replica.canLead)
	return keep(e.Replicas, func(r Replica) bool {
		hasBestLog := !liveWins && slices.Contains(winners, r)
		unknown := r.State != Unregistered && (r.Complete || r.Log == nil)
		return hasBestLog || (unknown && !confirmed)
	})
}

// oneMemberSuffices reports whether the election relies on one intact member. It still waits for another member where that costs
// little: while that one is starting, and while no second replica runs, without which the partition would not be replicated.
// An emptied replica does not count: it has lost the records that would show a rollback of the member.
func (e *Election) oneMemberSuffices() bool {
	if !vouch(e.undisputed(e.liveWitnesses())) {
		return false
	}
	alone := len(slices.DeleteFunc(keep(e.Replicas, Replica.canLead), Replica.emptied)) < 2
	return !slices.ContainsFunc(e.Replicas, func(r Replica) bool {
		return (r.member() || e.MembersUnknown) && r.silent() && (r.State == Starting || alone)
	})
}

// undisputed leaves out the members that lack a record which some replica knows to be committed.
func (e *Election) undisputed(members []Replica) []Replica {
	return having(members, e.lastCommitted(e.inPresentHistory(keep(e.Replicas, Replica.described))))
}

// liveWitnesses returns the witnesses that can lead.
func (e *Election) liveWitnesses() []Replica {
	return keep(keep(e.Replicas, Replica.canLead), Replica.witness)
}

// AnswersDue reports whether a running broker is about to answer, or to become live with a log that is awaited.
func (e *Election) AnswersDue() bool {
	return slices.ContainsFunc(e.Awaited(), func(r Replica) bool {
		logOffline := r.Answered && r.Log == nil
		return r.Runs() && !logOffline
	})
}

// WaitHasLimit reports whether the time limit is running. keeps I4
func (e *Election) WaitHasLimit() bool {
	last := e.Replica(e.LastLeader)
	someComplete := slices.ContainsFunc(e.Replicas, func(r Replica) bool { return r.Complete })
	kafkaWouldElect := !someComplete && last.canLead() && !last.Log.Lost
	return (len(e.liveWitnesses()) > 0 || kafkaWouldElect) && !e.AnswersDue()
}
