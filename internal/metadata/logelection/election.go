package logelection

import (
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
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
	// UncleanEpoch, UncleanEnd and GivenUpEpoch are those of the partition's last metadata.UncleanElection, or 0.
	UncleanEpoch Epoch  `json:"uncleanEpoch,omitempty"`
	UncleanEnd   Offset `json:"uncleanEnd,omitempty"`
	GivenUpEpoch Epoch  `json:"givenUpEpoch,omitempty"`
	// MembersUnknown means that the last ISR may be too small, so the election waits for every replica as it does for a member.
	MembersUnknown bool `json:"membersUnknown,omitempty"`
	// WaitLeftMs is how much longer the election waits for replicas that have not answered. It is -1 unless WaitHasLimit.
	WaitLeftMs int64 `json:"waitLeftMs"`
	// AnswersOverdue means that AnswerWait has passed since the election first saw each of the brokers that run.
	AnswersOverdue bool `json:"-"`
}

// A Replica is one candidate.
type Replica struct {
	Broker int32       `json:"broker"`
	State  BrokerState `json:"state"`
	// Complete means that it is known to have all committed records, and is elected as soon as it is live.
	Complete bool `json:"complete,omitempty"`
	// InLastISR means that it has had all committed records. It may have lost some since.
	InLastISR bool `json:"inLastIsr,omitempty"`
	// Answered means that the broker has described its log in this leader epoch, or has said that the log is offline.
	Answered bool `json:"answered"`
	// Log is nil unless the broker has described it.
	Log *Log `json:"log,omitempty"`
	// Directory holds Log.
	Directory kmeta.UUID `json:"-"`
}

// A BrokerState says whether a replica's broker can lead, or may do so later.
type BrokerState string

const (
	Live         BrokerState = "live"
	Starting     BrokerState = "starting" // it runs, and is still fenced
	Down         BrokerState = "down"
	Unregistered BrokerState = "unregistered" // an operator has said that it will not return
)

func (r Replica) member() bool    { return r.InLastISR }
func (r Replica) described() bool { return r.State != Unregistered && r.Log != nil }
func (r Replica) canLead() bool   { return r.State == Live && r.Log != nil }
func (r Replica) silent() bool    { return r.State != Unregistered && !r.Answered }
func (r Replica) whole() bool     { return !r.Log.Damaged }

// witness reports whether the replica is a member that knows of no record which it has acknowledged and may lack.
func (r Replica) witness() bool {
	return r.member() && r.Log != nil && ((r.Log.Fsynced && r.Log.sound()) || r.Log.Unused)
}

// intactMember reports whether it has every committed record, unless its disk was rolled back.
func (r Replica) intactMember() bool { return r.member() && r.Log != nil && r.Log.intact() }

// emptied reports whether the replica has lost all the records that it had.
func (r Replica) emptied() bool { return r.Log.Lost && !r.Log.Unused && r.Log.Start == r.Log.End }

// vouch reports whether one of the replicas has every committed record. Witnesses in doubt may all have cut the same write.
// An unused log needs a second witness, because a disk from before the partition's creation looks the same.
func vouch(replicas []Replica) bool {
	witnesses := keep(replicas, Replica.witness)
	return slices.ContainsFunc(witnesses, func(r Replica) bool { return r.Log.intact() || (r.Log.Unused && len(witnesses) >= 2) })
}

// Runs reports whether its broker is live or starting.
func (r Replica) Runs() bool { return r.State == Live || r.State == Starting }

// Best returns the live broker with the best log, or -1 if none has described its log.
func (e *Election) Best() int32 {
	// The winners among all come first, because the log of a broker that is not live can rule out a live one.
	winners := keep(e.winners(), Replica.canLead)
	if len(winners) == 0 {
		winners = e.best(keep(e.Replicas, Replica.canLead))
	}
	if len(winners) == 0 {
		return -1
	}
	winners = prefer(winners, func(r Replica) bool { return !r.Log.Lost })
	start := logStart(e.inPresentHistory(keep(e.Replicas, Replica.described))) // the followers would adopt a higher one
	winners = prefer(winners, func(r Replica) bool { return r.Log.Start <= start })
	winners = prefer(winners, Replica.member)
	return prefer(winners, func(r Replica) bool { return r.Log.Start == start })[0].Broker
}

// winners returns the replicas with the best log, whether their brokers are live or not.
func (e *Election) winners() []Replica { return e.best(keep(e.Replicas, Replica.described)) }

// Replica returns a broker's replica, or the zero value.
func (e *Election) Replica(broker int32) Replica {
	for _, r := range e.Replicas {
		if r.Broker == broker {
			return r
		}
	}
	return Replica{}
}

// Running counts the replicas whose brokers are live or starting.
func (e *Election) Running() int { return len(keep(e.Replicas, Replica.Runs)) }
