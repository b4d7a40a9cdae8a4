package bestlog

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

// An Election is what the controller knows of a partition without a leader.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Replicas are in the order of preference, which decides between equal logs.
	Replicas []Replica `json:"replicas"`
	// LastLeader is the replica that Kafka would elect, or -1.
	LastLeader int32 `json:"lastLeader"`
	// LeaderEpoch is the partition's present one. No replica has a batch of it.
	LeaderEpoch Epoch `json:"leaderEpoch"`
	// WaitLeftMs is how much longer the election waits for replicas that have not answered. It is -1 while there is no limit,
	// because the last leader has not answered or another replica is known to be complete.
	WaitLeftMs int64 `json:"waitLeftMs"`
	// AnswersOverdue means that each running broker has had AnswerWait to answer.
	AnswersOverdue bool `json:"-"`
}

// AnswerWait is how long an unclean election waits for the answer of a running broker.
const AnswerWait = 5 * time.Second

// A Replica is one candidate.
type Replica struct {
	Broker int32       `json:"broker"`
	State  BrokerState `json:"state"`
	// Complete means that it is known to have all committed records, and is elected as soon as it is live.
	Complete bool `json:"complete,omitempty"`
	// Answered means that the broker has described its log in this leader epoch, or has said that the log is offline.
	Answered bool `json:"answered"`
	// Log is nil unless the broker has described it.
	Log *Log `json:"log,omitempty"`
	// Directory holds Log.
	Directory metadata.UUID `json:"-"`
}

// A BrokerState says whether a replica's broker can lead, or may do so later.
type BrokerState string

const (
	Live         BrokerState = "live"
	Starting     BrokerState = "starting" // it runs, and is still fenced
	Down         BrokerState = "down"
	Unregistered BrokerState = "unregistered" // an operator has said that it will not return
)

func (r Replica) registered() bool { return r.State != Unregistered }
func (r Replica) canLead() bool    { return r.State == Live && r.Log != nil }

// Runs reports whether its broker is live or starting.
func (r Replica) Runs() bool { return r.State == Live || r.State == Starting }

// A Policy says how much an election may put at risk.
type Policy uint8

const (
	// Careful is the default. It elects without a replica only where Kafka would have elected already.
	Careful Policy = iota
	// Unclean takes the best live log once the running brokers have answered.
	Unclean
	// Forced takes the best live log at once, even one that lost records.
	Forced
)

// Winner returns the broker to elect now, or -1. keeps I2, I3
func (e *Election) Winner(policy Policy) int32 {
	awaited := e.Awaited()
	allAnswered := len(awaited) == 0
	waitEnded := e.WaitLeftMs == 0
	if allAnswered || waitEnded || policy == Forced {
		return e.Best()
	}
	answersDue := !e.AnswersOverdue && e.AnswersDue()
	someIntact := slices.ContainsFunc(e.Replicas, func(r Replica) bool { return r.canLead() && !r.Log.Lost })
	if policy == Unclean && someIntact && !answersDue {
		return e.Best()
	}
	return -1
}

// AnswersDue reports whether a running broker is about to answer, or to become live with a log that is awaited.
func (e *Election) AnswersDue() bool {
	return slices.ContainsFunc(e.Awaited(), func(r Replica) bool {
		logOffline := r.Answered && r.Log == nil
		return r.Runs() && !logOffline
	})
}

// Awaited returns the replicas that may have committed records which no live one has.
func (e *Election) Awaited() (awaited []Replica) {
	winners := e.winners(Replica.registered)
	liveWins := slices.ContainsFunc(winners, Replica.canLead)
	for _, r := range e.Replicas {
		winsAlone := !liveWins && slices.Contains(winners, r)
		if r.registered() && (r.Complete || r.Log == nil || winsAlone) {
			awaited = append(awaited, r)
		}
	}
	return awaited
}

// Best returns the live broker with the best log, or -1 if none has described its log.
func (e *Election) Best() int32 {
	// The winners among all come first, because the log of a broker that is not live can rule out a live one.
	winners := slices.Concat(e.winners(Replica.registered), e.winners(Replica.canLead))
	if i := slices.IndexFunc(winners, Replica.canLead); i >= 0 {
		return winners[i].Broker
	}
	return -1
}

// winners returns those of the chosen replicas that have the best log.
func (e *Election) winners(chosen func(Replica) bool) []Replica {
	var logs []*Log
	var lastLeader *Log
	for _, r := range e.Replicas {
		if r.Log == nil || !chosen(r) {
			continue
		}
		logs = append(logs, r.Log)
		if r.Broker == e.LastLeader {
			lastLeader = r.Log
		}
	}
	logs = best(logs, lastLeader, e.LeaderEpoch-1)
	return slices.DeleteFunc(slices.Clone(e.Replicas), func(r Replica) bool { return !slices.Contains(logs, r.Log) })
}

// Replica returns a broker's replica, or the zero value.
func (e *Election) Replica(broker int32) Replica {
	for _, r := range e.Replicas {
		if r.Broker == broker {
			return r
		}
	}
	return Replica{}
}

// WaitHasLimit reports whether the time limit applies: no replica is known to be complete, and Kafka would elect now. keeps I2
func (e *Election) WaitHasLimit() bool {
	last := e.Replica(e.LastLeader)
	someComplete := slices.ContainsFunc(e.Replicas, func(r Replica) bool { return r.Complete })
	return !someComplete && last.canLead() && !last.Log.Lost
}

// Running counts the replicas whose brokers are live or starting.
func (e *Election) Running() (n int) {
	for _, r := range e.Replicas {
		if r.Runs() {
			n++
		}
	}
	return n
}
