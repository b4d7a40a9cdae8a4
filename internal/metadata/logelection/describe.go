package logelection

import (
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/base/units"
)

// A Status is an Election with its conclusions, as commands and the console show it.
type Status struct {
	Election
	// Best is the broker that an election now would choose, or -1.
	Best int32 `json:"best"`
	// Awaited are the brokers that it waits for.
	Awaited []int32 `json:"awaited"`
	// Drops are the records that electing Best would remove from the other replicas.
	Drops []Drop `json:"drops"`
	// Loss is what electing Best would do to the committed records. It is nil if there is no Best.
	Loss *Risk `json:"loss,omitempty"`
	// Explanation says all of this in sentences: one for each replica, one on the wait, and two on an election now.
	Explanation []string `json:"explanation"`
}

// A Drop is the offsets that a replica would lose.
type Drop struct {
	Broker int32  `json:"broker"`
	From   Offset `json:"from"` // the lowest that it can be, if End is unknown
	End    Offset `json:"end"`  // -1: unknown, because the replica has not described its log
}

// Name returns the partition as TOPIC-PARTITION.
func (e *Election) Name() string { return fmt.Sprintf("%s-%d", e.Topic, e.Partition) }

// Status draws the conclusions.
func (e *Election) Status() Status {
	s := Status{Election: *e, Awaited: []int32{}, Drops: []Drop{}}
	for _, r := range s.Election.Awaited() {
		s.Awaited = append(s.Awaited, r.Broker)
	}
	for _, r := range s.Replicas {
		s.Explanation = append(s.Explanation, s.describeReplica(r))
	}
	s.Best = s.Election.Best()
	s.Explanation = append(s.Explanation, s.describeWait())
	if s.Best < 0 {
		s.Explanation = append(s.Explanation, "No replica can be elected now.")
		return s
	}
	s.Drops, s.Loss = s.drops(), new(s.Election.Risk(s.Best))
	s.Explanation = append(s.Explanation, s.describeDrops(), s.describeLoss())
	return s
}

func (s *Status) drops() []Drop {
	drops, leader := []Drop{}, s.Replica(s.Best)
	for _, r := range s.Replicas {
		switch {
		case r.State == Unregistered:
		case r.Log == nil: // its log can conflict with any record of the leader that is not known to be committed
			drops = append(drops, Drop{r.Broker, s.knownCommitted(leader), -1})
		case r.Log.truncatedBy(leader.Log) < r.Log.End:
			drops = append(drops, Drop{r.Broker, r.Log.truncatedBy(leader.Log), r.Log.End})
		}
	}
	return drops
}

func (e *Election) describeReplica(r Replica) string {
	facts := []string{string(r.State)}
	switch {
	case r.Log != nil && r.Log.Start == r.Log.End:
		facts = append(facts, fmt.Sprintf("its log is empty and ends at offset %d", r.Log.End))
	case r.Log != nil:
		facts = append(facts, fmt.Sprintf("last epoch %d, log end offset %d", r.Log.LastEpoch(), r.Log.End))
	case r.Answered:
		facts = append(facts, "its log is offline")
	case r.State != Unregistered:
		facts = append(facts, "has not described its log")
	}
	if r.Log != nil && r.Log.Lost && !r.Log.Unused {
		facts = append(facts, "has lost records")
	}
	if r.Log != nil && r.Log.Damaged {
		facts = append(facts, "its log is damaged")
	}
	switch {
	case r.intactMember():
		facts = append(facts, "was in sync, and still has what it acknowledged")
	case r.witness() && r.Log.Unused:
		facts = append(facts, "was in sync, and stopped before its log could take a record")
	case r.witness():
		facts = append(facts, "was in sync, but has cut a last write that it may have acknowledged")
	case r.Complete:
		facts = append(facts, "has all acknowledged records unless it has crashed")
	case r.member():
		facts = append(facts, "was in sync")
	default:
		facts = append(facts, "was not in sync")
	}
	if r.Broker == e.LastLeader {
		facts = append(facts, "the last leader")
	}
	return fmt.Sprintf("Broker %d: %s.", r.Broker, strings.Join(facts, "; "))
}

func (s *Status) describeWait() string {
	whom := nameBrokers(s.Election.Awaited())
	switch {
	case len(s.Awaited) == 0 && s.Best < 0:
		return "No replica is on a registered broker."
	case len(s.Awaited) == 0:
		return "Enough replicas have answered, and the election is under way."
	case len(s.mayHaveMore()) == 0:
		return fmt.Sprintf("Enough replicas have answered, and the election waits a few more seconds for %s.", whom)
	case s.WaitLeftMs >= 0:
		return fmt.Sprintf("The election waits for %s, for another %s (%s).", whom, units.FormatAge(s.WaitLeftMs), TimeoutKey)
	case s.AnswersDue():
		return fmt.Sprintf("The election waits for %s. No time limit runs while a broker is opening its log.", whom)
	}
	return fmt.Sprintf("The election waits for %s, without a time limit.", whom)
}

func (s *Status) describeDrops() string {
	var drops []string
	for _, d := range s.Drops {
		if d.End < 0 {
			drops = append(drops, fmt.Sprintf("whatever else broker %d has", d.Broker))
		} else {
			drops = append(drops, fmt.Sprintf("the offsets %d to %d of broker %d", d.From, d.End-1, d.Broker))
		}
	}
	if len(drops) == 0 {
		drops = []string{"nothing"}
	}
	return fmt.Sprintf("Electing now would make broker %d the leader, and drop %s.", s.Best, strings.Join(drops, " and "))
}

func (s *Status) describeLoss() string {
	absent := keep(s.Replicas, func(r Replica) bool { return !r.canLead() && r.State != Unregistered })
	reliedOn := keep(s.undisputed(s.liveWitnesses()), Replica.intactMember)
	switch {
	case s.Loss.Kind == NoLoss:
		return "No loss: no replica has an acknowledged record that the new leader lacks."
	case s.Loss.Kind == CertainLoss && s.Loss.PossibleFrom < s.Loss.From:
		return fmt.Sprintf("Certain loss: acknowledged records at the offsets %d to %d would be lost, and perhaps others from %d on.",
			s.Loss.From, s.Loss.To-1, s.Loss.PossibleFrom)
	case s.Loss.Kind == CertainLoss:
		return fmt.Sprintf("Certain loss: acknowledged records at the offsets %d to %d would be lost, and perhaps later ones.",
			s.Loss.From, s.Loss.To-1)
	case len(reliedOn) > 0:
		return fmt.Sprintf("Possible loss, but only if the disk of broker %d was rolled back: acknowledged records from offset %d on.",
			reliedOn[0].Broker, s.Loss.From)
	case len(absent) > 0:
		return fmt.Sprintf("Possible loss: %s may have acknowledged records from offset %d on, which would be lost.",
			nameBrokers(prefer(absent, Replica.member)), s.Loss.From)
	}
	return fmt.Sprintf("Possible loss: no replica that was in sync can vouch for its log, "+
		"so acknowledged records from offset %d on may be lost.", s.Loss.From)
}

func nameBrokers(replicas []Replica) string {
	var names []string
	for _, r := range replicas {
		names = append(names, fmt.Sprint("broker ", r.Broker))
	}
	return strings.Join(names, " and ")
}
