package metadata

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
)

// The cluster's default broker configs that hold the balancer's work. Kafka ignores broker configs that it does not know.
const (
	RebalanceKey      = "balancer.state.rebalance"      // true while one runs, false after a cancellation
	DecommissionKey   = "balancer.state.decommission"   // ID,...
	MaintenanceKey    = "balancer.state.maintenance"    // ID,...
	ReplicationKey    = "balancer.state.replication"    // TOPIC:FACTOR,...
	ThrottleKey       = "balancer.state.throttle"       // bytes per second
	MovesKey          = "balancer.state.moves"          // TOPICID:PARTITION:BROKER:...,...
	DecommissionedKey = "balancer.state.decommissioned" // ID:DIRECTORY:...,...
)

// IsState reports whether a broker config is one of those, RecoveryKey, or the state of backups, restores and erase requests.
func IsState(key string) bool {
	return strings.HasPrefix(key, "balancer.state.") || key == RecoveryKey || strings.HasPrefix(key, backupStatePrefix) ||
		strings.HasPrefix(key, ErasePrefix)
}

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

// stateItems splits a state config into items, and those into fields.
func (i *Image) stateItems(key string) (items [][]string) {
	text, _ := i.Config(BrokerResource, "", key)
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, strings.Split(item, ":"))
		}
	}
	return items
}

// numbers leaves out the fields that are not numbers. A controller of another release stores any text.
func numbers(fields []string) (ids []int32) {
	for _, field := range fields {
		if id, err := strconv.ParseInt(field, 10, 32); err == nil && id >= 0 {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

// Operations returns the operations that are under way.
func (i *Image) Operations() Operations {
	rebalance, set := i.Config(BrokerResource, "", RebalanceKey)
	o := Operations{
		Rebalance:          IsTrue(rebalance),
		RebalanceCancelled: set && !IsTrue(rebalance),
		Decommission:       numbers(slices.Concat(i.stateItems(DecommissionKey)...)),
		Maintenance:        numbers(slices.Concat(i.stateItems(MaintenanceKey)...)),
	}
	for _, item := range i.stateItems(ReplicationKey) {
		if factor := numbers(item[1:]); len(factor) == 1 && factor[0] > 0 {
			if o.Replication == nil {
				o.Replication = map[string]int{}
			}
			o.Replication[item[0]] = int(factor[0])
		}
	}
	throttle, _ := i.Config(BrokerResource, "", ThrottleKey)
	if rate, err := strconv.ParseInt(strings.TrimSpace(throttle), 10, 64); err == nil {
		o.Throttle = max(rate, 0)
	}
	return o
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

// String returns the move as an item of MovesKey.
func (m BalancerMove) String() string {
	item := fmt.Sprintf("%s:%d", m.Topic.ID, m.Partition)
	for _, id := range m.Target {
		item += fmt.Sprintf(":%d", id)
	}
	return item
}

// BalancerMoves returns the balancer's moves, without those that somebody has cancelled or given another target.
func (i *Image) BalancerMoves() (moves []BalancerMove) {
	for _, item := range i.stateItems(MovesKey) {
		id, err := kmeta.ParseUUID(item[0])
		t, fields := i.TopicByID(id), numbers(item[1:])
		if err == nil && t != nil && len(fields) > 1 && int(fields[0]) < len(t.Partitions) && slices.Equal(t.Partitions[fields[0]].Target(), fields[1:]) {
			moves = append(moves, BalancerMove{t, fields[0], fields[1:]})
		}
	}
	return moves
}

// A FormerBroker is a broker that was decommissioned.
type FormerBroker struct {
	ID          int32
	Directories []UUID
}

// String returns the broker as an item of DecommissionedKey.
func (b FormerBroker) String() string {
	item := fmt.Sprint(b.ID)
	for _, id := range b.Directories {
		item += ":" + id.String()
	}
	return item
}

// Had reports whether one of the directories was the broker's.
func (b FormerBroker) Had(directories []UUID) bool {
	return slices.ContainsFunc(directories, func(id UUID) bool { return slices.Contains(b.Directories, id) })
}

// Decommissioned returns those of FormerBrokers whose ids are not in use again.
func (i *Image) Decommissioned() []FormerBroker {
	return slices.DeleteFunc(i.FormerBrokers(), func(b FormerBroker) bool { return i.Broker(b.ID) != nil })
}

// FormerBrokers returns the brokers that were decommissioned, oldest first. Several may have had the same id.
// It leaves out one that a controller of Kafka, or of an older release, has let back in.
func (i *Image) FormerBrokers() (all []FormerBroker) {
	for _, item := range i.stateItems(DecommissionedKey) {
		if id := numbers(item[:1]); len(id) == 1 {
			b := FormerBroker{ID: id[0]}
			for _, field := range item[1:] {
				if directory, err := kmeta.ParseUUID(field); err == nil {
					b.Directories = append(b.Directories, directory)
				}
			}
			if now := i.Broker(b.ID); now == nil || len(b.Directories) > 0 && !b.Had(now.Directories) {
				all = append(all, b)
			}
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
func (i *Image) Balancing() bool {
	_, moves := i.Config(BrokerResource, "", MovesKey)
	return moves || i.Operations().MovesData()
}
