package metadata

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
)

// AllTopics stands for every topic in Operations.Replication.
const AllTopics = "*"

// Operations are what operators have asked of the cluster, and is not finished.
type Operations struct {
	Rebalance    bool           `json:"rebalance"`
	Decommission []int32        `json:"decommission"`
	Maintenance  []int32        `json:"maintenance"` // in the order of the requests
	Replication  map[string]int `json:"replication"` // the wanted factor by topic
	// RebalanceCancelled tells how the last rebalance ended.
	RebalanceCancelled bool `json:"rebalance_cancelled"`
	// Throttle replaces the default rate of moves until they have ended. It is 0 if not set.
	Throttle int64 `json:"throttle"`
}

// MovesData reports whether any of the operations moves replicas.
func (o Operations) MovesData() bool {
	return o.Rebalance || len(o.Decommission) > 0 || len(o.Replication) > 0
}

// Factor is the replication factor that a topic is to get, or 0.
func (o Operations) Factor(topic string) int {
	return cmp.Or(o.Replication[topic], o.Replication[AllTopics])
}

// Operations returns the operations that are under way. The caller may change the result.
func (i *Image) Operations() Operations {
	o := i.state.operations
	o.Decommission = slices.Clone(o.Decommission)
	o.Maintenance = slices.Clone(o.Maintenance)
	o.Replication = maps.Clone(o.Replication)
	return o
}

// BrokersForNewReplicas yields the brokers on which a new topic can be placed. Those include the fenced ones, such as a broker that
// is restarting.
func (i *Image) BrokersForNewReplicas() iter.Seq[*Broker] {
	return func(yield func(*Broker) bool) {
		for b := range i.Brokers() {
			leaving := b.Cordoned() || slices.Contains(i.state.operations.Decommission, b.ID)
			if !leaving && !yield(b) {
				return
			}
		}
	}
}

// Target returns the replicas that the partition has once its reassignment, if any, is complete. Do not change the result.
func (p *Partition) Target() []int32 {
	if len(p.Removing) == 0 {
		return p.Replicas
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(p.Removing, id) })
}

// Reassigning reports whether a reassignment is under way.
func (p *Partition) Reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// A BalancerMove is a reassignment that the balancer started. It may have completed.
type BalancerMove struct {
	Topic     *Topic
	Partition int32
	Target    []int32
}

// BalancerMoves returns the balancer's moves, without those that somebody has cancelled or given another target.
func (i *Image) BalancerMoves() (moves []BalancerMove) {
	for _, m := range i.state.moves {
		t := i.TopicByID(m.topic)
		exists := t != nil && int(m.partition) < len(t.Partitions)
		if exists && slices.Equal(t.Partitions[m.partition].Target(), m.target) {
			moves = append(moves, BalancerMove{t, m.partition, slices.Clone(m.target)})
		}
	}
	return moves
}

// A FormerBroker is a broker that was decommissioned.
type FormerBroker struct {
	ID          int32
	Directories []kmeta.UUID
}

// Had reports whether one of the directories was the broker's.
func (b FormerBroker) Had(directories []kmeta.UUID) bool {
	return slices.ContainsFunc(directories, func(id kmeta.UUID) bool { return slices.Contains(b.Directories, id) })
}

// Decommissioned returns those of FormerBrokers whose ids are not in use again.
func (i *Image) Decommissioned() []FormerBroker {
	return slices.DeleteFunc(i.FormerBrokers(), func(b FormerBroker) bool { return i.Broker(b.ID) != nil })
}

// FormerBrokers returns the brokers that were decommissioned, oldest first. Several may have had the same id.
// It leaves out one that Kafka's controller has let back in.
func (i *Image) FormerBrokers() (all []FormerBroker) {
	for _, b := range i.state.former {
		now := i.Broker(b.ID)
		isBack := now != nil && (len(b.Directories) == 0 || b.Had(now.Directories))
		if !isBack {
			all = append(all, b)
		}
	}
	return all
}

// FormerBroker returns the last entry of Decommissioned with that id.
func (i *Image) FormerBroker(id int32) (FormerBroker, bool) {
	for _, b := range slices.Backward(i.Decommissioned()) {
		if b.ID == id {
			return b, true
		}
	}
	return FormerBroker{}, false
}

// Balancing reports whether operations that move replicas are under way, or moves that the balancer started.
func (i *Image) Balancing() bool { return i.state.hasMoves || i.state.operations.MovesData() }
