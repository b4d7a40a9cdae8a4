package manage

import (
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/metadata"
)

// Rebalance returns the operation that evens out replicas, leaders and disk use.
func Rebalance() Operation {
	return Operation{
		Name: "the rebalance", Question: "Rebalance the cluster?", Query: url.Values{"rebalance": {"true"}},
		Idle: "The cluster is as even as it can be. Nothing to do.", Done: "The cluster is rebalanced.",
		Running:    func(r *admin.ClusterReport) bool { return r.Operations.Rebalance },
		Needed:     func(r *admin.ClusterReport) bool { return !r.Plan.Empty() || len(r.Plan.Obstacles) > 0 },
		Unfinished: func(r *admin.ClusterReport) bool { return r.Operations.RebalanceCancelled },
		Start: func(*admin.ClusterReport) ([]StateChange, error) {
			return []StateChange{setState(metadata.RebalanceConfig(true))}, nil
		},
		Cancel: func(r *admin.ClusterReport) ([]StateChange, error) {
			if !r.Operations.Rebalance {
				return nil, nil
			}
			return []StateChange{setState(metadata.RebalanceConfig(false))}, nil
		},
	}
}

// Decommission returns the operation that empties brokers and removes them. Cancelling it after its end lets them join again.
func Decommission(ids []int32) Operation {
	brokers := "broker " + units.JoinIDs(ids, ", ")
	if len(ids) > 1 {
		brokers = "brokers " + units.JoinIDs(ids, ", ")
	}
	remaining := func(r *admin.ClusterReport) []int32 {
		return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return r.Decommissioned[id] != "" })
	}
	op := Operation{
		Name: "the decommissioning of " + brokers, Question: "Decommission " + brokers + "?", Query: url.Values{}, Brokers: ids,
		Idle: "Decommissioned " + brokers + " before. Nothing to do.", Done: "Decommissioned " + brokers + ".",
		Running: func(r *admin.ClusterReport) bool {
			rest := remaining(r)
			notStarted := func(id int32) bool { return !slices.Contains(r.Operations.Decommission, id) }
			return len(rest) > 0 && !slices.ContainsFunc(rest, notStarted)
		},
		Needed: func(r *admin.ClusterReport) bool { return len(remaining(r)) > 0 },
		Start: func(r *admin.ClusterReport) ([]StateChange, error) {
			return []StateChange{addState(metadata.DecommissionConfig(remaining(r)...))}, nil
		},
		Cancel: func(r *admin.ClusterReport) (changes []StateChange, _ error) {
			if slices.ContainsFunc(ids, func(id int32) bool { return slices.Contains(r.Operations.Decommission, id) }) {
				changes = append(changes, removeState(metadata.DecommissionConfig(ids...)))
			}
			former := "" // the report has the config's items in their stored form, which removeState needs
			for _, id := range ids {
				if item := r.Decommissioned[id]; item != "" {
					former += item + ","
				}
			}
			if former != "" {
				changes = append(changes, removeState(metadata.StateConfig{Key: metadata.DecommissionedKey, Value: former}))
			}
			return changes, nil
		},
		Steps: func(r *admin.ClusterReport) (steps []string) {
			for _, id := range remaining(r) {
				if r.Quorum.Votes(id) {
					steps = append(steps, fmt.Sprintf("Remove node %d from the voters.", id))
				}
				steps = append(steps, fmt.Sprintf("Unregister broker %d. If it runs, it stops.", id))
				steps = append(steps,
					fmt.Sprintf("Afterwards, wipe the log directories of broker %d if it is down or keeps stray directories.", id))
			}
			return steps
		},
	}
	for _, id := range ids {
		op.Query.Add("decommission", fmt.Sprint(id))
	}
	return op
}

// FactorMax bounds a replication factor.
const FactorMax = 9999

var errOtherFactor = errors.New(
	"the replication factor is being changed already, to another value or for other topics: let that finish, or cancel it")

// SetReplication returns the operation that changes the replication factor of a topic, or of metadata.AllTopics.
func SetReplication(topic string, factor int) Operation {
	subject := "topic " + topic
	all := topic == metadata.AllTopics
	if all {
		subject = "all topics"
	}
	item := metadata.ReplicationConfig(map[string]int{topic: factor})
	return Operation{
		Name:     "the change of the replication factor of " + subject,
		Question: fmt.Sprintf("Set the replication factor of %s to %d?", subject, factor),
		Topic:    topic,
		Query:    url.Values{"replication": {item.Value}},
		Idle:     fmt.Sprintf("The replication factor of %s is %d already. Nothing to do.", subject, factor),
		Done:     fmt.Sprintf("The replication factor of %s is %d.", subject, factor),
		Running:  func(r *admin.ClusterReport) bool { return r.Operations.Replication[topic] == factor },
		Needed: func(r *admin.ClusterReport) bool {
			running := r.Operations.Factor(topic)
			otherFactorRuns := running > 0 && running != factor
			return r.Replicating[topic] > 0 || otherFactorRuns
		},
		Start: func(r *admin.ClusterReport) ([]StateChange, error) {
			conflicts := r.Operations.Factor(topic) > 0 || (all && len(r.Operations.Replication) > 0)
			if conflicts {
				return nil, errOtherFactor
			}
			return []StateChange{addState(item)}, nil
		},
		Cancel: func(r *admin.ClusterReport) ([]StateChange, error) {
			switch wanted := r.Operations.Replication; {
			case all && len(wanted) > 0:
				return []StateChange{setState(metadata.ReplicationConfig(nil))}, nil
			case wanted[topic] > 0:
				return []StateChange{removeState(metadata.ReplicationConfig(map[string]int{topic: wanted[topic]}))}, nil
			case wanted[metadata.AllTopics] > 0:
				return nil, errors.New("the change is one of all topics: cancel it with --all")
			}
			return nil, nil
		},
	}
}
