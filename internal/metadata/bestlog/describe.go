package bestlog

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
	// Explanation says all of this in sentences: one for each replica, one on the wait, and one on an election now.
	Explanation []string `json:"explanation"`
}

// A Drop is the offsets that a replica would lose.
type Drop struct {
	Broker int32  `json:"broker"`
	From   Offset `json:"from"`
	End    Offset `json:"end"` // -1: unknown, because the replica has not described its log
}

// Name returns the partition as TOPIC-PARTITION.
func (e *Election) Name() string { return fmt.Sprintf("%s-%d", e.Topic, e.Partition) }

// Status draws the conclusions.
func (e *Election) Status() Status {
	s := Status{Election: *e, Best: e.Best(), Awaited: []int32{}, Drops: []Drop{}}
	for _, r := range e.Awaited() {
		s.Awaited = append(s.Awaited, r.Broker)
	}
	leader := e.Replica(s.Best).Log
	for _, r := range e.Replicas {
		s.Explanation = append(s.Explanation, e.describeReplica(r))
		switch {
		case leader == nil || r.State == Unregistered:
		case r.Log == nil:
			s.Drops = append(s.Drops, Drop{r.Broker, leader.End, -1})
		case r.Log.truncatedBy(leader) < r.Log.End:
			s.Drops = append(s.Drops, Drop{r.Broker, r.Log.truncatedBy(leader), r.Log.End})
		}
	}
	s.Explanation = append(s.Explanation, s.describeWait(), s.describeDrops())
	return s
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
	if r.Log != nil && r.Log.Lost {
		facts = append(facts, "has lost records")
	}
	if r.Complete {
		facts = append(facts, "has all acknowledged records unless it has crashed")
	}
	if r.Broker == e.LastLeader {
		facts = append(facts, "the last leader")
	}
	return fmt.Sprintf("Broker %d: %s.", r.Broker, strings.Join(facts, "; "))
}

func (s *Status) describeWait() string {
	var brokers []string
	for _, id := range s.Awaited {
		brokers = append(brokers, fmt.Sprint("broker ", id))
	}
	whom := strings.Join(brokers, " and ")
	switch {
	case len(s.Awaited) == 0 && s.Best < 0:
		return "No replica is on a registered broker."
	case len(s.Awaited) == 0:
		return "All replicas have answered, and the election is under way."
	case s.WaitLeftMs < 0:
		return fmt.Sprintf("The election waits for %s, without a time limit.", whom)
	}
	return fmt.Sprintf("The election waits for %s, for another %s (%s).", whom, units.FormatAge(s.WaitLeftMs), TimeoutKey)
}

func (s *Status) describeDrops() string {
	if s.Best < 0 {
		return "No replica can be elected now."
	}
	var drops []string
	for _, d := range s.Drops {
		if d.End < 0 {
			drops = append(drops, fmt.Sprintf("whatever broker %d has from offset %d on", d.Broker, d.From))
		} else {
			drops = append(drops, fmt.Sprintf("the offsets %d to %d of broker %d", d.From, d.End-1, d.Broker))
		}
	}
	if len(drops) == 0 {
		drops = []string{"nothing"}
	}
	return fmt.Sprintf("Electing now would make broker %d the leader, and drop %s.", s.Best, strings.Join(drops, " and "))
}
