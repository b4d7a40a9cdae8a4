package bestlog

import (
	"slices"
	"time"
)

// These bound the wait of an election that could go without a replica.
const (
	AnswerWait = 5 * time.Second // for the answer of a running broker
	MemberWait = 3 * time.Second // from the first answer, for a broker to start
)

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
	return keep(e.Replicas, func(r Replica) bool {
		aboutToAnswer := r.Runs() && !e.AnswersOverdue
		aboutToStart := r.State == Down && !e.MembersOverdue && (r.member() || e.liveIntact() < 2)
		return !r.Answered && (aboutToAnswer || aboutToStart)
	})
}

// mayHaveMore returns the replicas that may have committed records which no live one has, if at most one disk is wrong. keeps I2
func (e *Election) mayHaveMore() []Replica {
	if e.liveIntact() >= 2 {
		return nil
	}
	memberAway := func(r Replica) bool { return r.member() && r.State != Unregistered && !r.Answered }
	membersSuffice := e.liveIntact() == 1 && !e.MembersUnknown && !slices.ContainsFunc(e.Replicas, memberAway)
	winners := e.winners()
	liveWins := slices.ContainsFunc(winners, Replica.canLead)
	return keep(e.Replicas, func(r Replica) bool {
		switch {
		case r.State == Unregistered:
			return false
		case !liveWins && slices.Contains(winners, r):
			return true
		}
		return !membersSuffice && (r.Complete || r.Log == nil)
	})
}

// liveIntact counts the intact members that can lead.
func (e *Election) liveIntact() int {
	return len(keep(e.Replicas, func(r Replica) bool { return r.canLead() && r.intact() }))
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
	return (e.liveIntact() > 0 || kafkaWouldElect) && !e.AnswersDue()
}
