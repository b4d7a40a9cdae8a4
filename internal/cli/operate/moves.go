package operate

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/metadata"
)

const rebalanceAbout = `Example:
  quire cluster rebalance --throttle 100MiB

Usage: quire cluster rebalance [--dry-run] [--yes] [--throttle SIZE] [--detach] [--cancel]

Evens out replicas, leaders and disk use, over racks, brokers and log directories, and moves as few bytes as it can.
It shows its plan, and asks.`

// Rebalance is `quire cluster rebalance`.
func Rebalance(env command.Env, args []string) int {
	c := newMoveCommand(env, "quire cluster rebalance", rebalanceAbout)
	words, ok, code := c.Parse(args)
	if !ok {
		return code
	}
	if len(words) > 0 {
		return c.UsageError("unexpected argument %q", words[0])
	}
	return c.perform(operation{
		name: "the rebalance", question: "Rebalance the cluster?", query: url.Values{"rebalance": {"true"}},
		idle: "The cluster is as even as it can be. Nothing to do.", done: "The cluster is rebalanced.",
		running:    func(r *admin.ClusterReport) bool { return r.Operations.Rebalance },
		needed:     func(r *admin.ClusterReport) bool { return !r.Plan.Empty() || len(r.Plan.Obstacles) > 0 },
		unfinished: func(r *admin.ClusterReport) bool { return r.Operations.RebalanceCancelled },
		start: func(*admin.ClusterReport) ([]stateChange, error) {
			return []stateChange{setState(metadata.RebalanceKey, "true")}, nil
		},
		cancel: func(r *admin.ClusterReport) ([]stateChange, error) {
			if !r.Operations.Rebalance {
				return nil, nil
			}
			return []stateChange{setState(metadata.RebalanceKey, "false")}, nil
		},
	})
}

const decommissionAbout = `Example:
  quire cluster decommission 4

Usage: quire cluster decommission ID... [--dry-run] [--yes] [--force] [--throttle SIZE] [--detach] [--cancel]

Moves all replicas off a broker, whether it runs or not, removes its vote and unregisters it. A running node then stops,
and cannot join again with its old log directories, unless --cancel allows it. The command shows its plan, and asks.`

// Decommission is `quire cluster decommission`.
func Decommission(env command.Env, args []string) int {
	c := newMoveCommand(env, "quire cluster decommission", decommissionAbout)
	ids, ok, code := c.ids(args)
	if !ok {
		return code
	}
	brokers := "broker " + command.JoinIDs(ids, ", ")
	if len(ids) > 1 {
		brokers = "brokers " + command.JoinIDs(ids, ", ")
	}
	remaining := func(r *admin.ClusterReport) []int32 {
		return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return r.Decommissioned[id] != "" })
	}
	op := operation{
		name: "the decommissioning of " + brokers, question: "Decommission " + brokers + "?", query: url.Values{},
		idle: "Decommissioned " + brokers + " before. Nothing to do.", done: "Decommissioned " + brokers + ".",
		running: func(r *admin.ClusterReport) bool {
			rest := remaining(r)
			return len(rest) > 0 && !slices.ContainsFunc(rest, func(id int32) bool { return !slices.Contains(r.Operations.Decommission, id) })
		},
		needed: func(r *admin.ClusterReport) bool { return len(remaining(r)) > 0 },
		start: func(r *admin.ClusterReport) ([]stateChange, error) {
			return []stateChange{addState(metadata.DecommissionKey, command.JoinIDs(remaining(r), ","))}, nil
		},
		cancel: func(r *admin.ClusterReport) (changes []stateChange, _ error) {
			if slices.ContainsFunc(ids, func(id int32) bool { return slices.Contains(r.Operations.Decommission, id) }) {
				changes = append(changes, removeState(metadata.DecommissionKey, command.JoinIDs(ids, ",")))
			}
			former := ""
			for _, id := range ids {
				if item := r.Decommissioned[id]; item != "" {
					former += item + ","
					c.say("Broker %d has left the cluster. This lets it join again, without replicas or a vote.", id)
				}
			}
			if former != "" {
				changes = append(changes, removeState(metadata.DecommissionedKey, former))
			}
			return changes, nil
		},
		steps: func(r *admin.ClusterReport) (steps []string) {
			for _, id := range remaining(r) {
				if r.Quorum.Votes(id) {
					steps = append(steps, fmt.Sprintf("Remove node %d from the voters.", id))
				}
				steps = append(steps, fmt.Sprintf("Unregister broker %d. If it runs, it stops.", id))
			}
			return steps
		},
	}
	for _, id := range ids {
		op.query.Add("decommission", fmt.Sprint(id))
	}
	return c.perform(op)
}

const setReplicationAbout = `Examples:
  quire topic set-replication orders 3
  quire topic set-replication --all 3

Usage: quire topic set-replication (TOPIC | --all) FACTOR [--dry-run] [--yes] [--force] [--throttle SIZE] [--detach] [--cancel]

Adds or removes replicas until every partition has FACTOR of them. It shows its plan, and asks.`

var errOtherFactor = errors.New("the replication factor is being changed already, to another value or for other topics: let that finish, or end it with --cancel")

// SetReplication is `quire topic set-replication`.
func SetReplication(env command.Env, args []string) int {
	c := newMoveCommand(env, "quire topic set-replication", setReplicationAbout)
	all := c.Flags.Bool("all", false, "all topics, including the internal ones")
	words, ok, code := c.Parse(args)
	if !ok {
		return code
	}
	if *all {
		words = append([]string{metadata.AllTopics}, words...)
	}
	if len(words) == 1 && *c.cancel {
		words = append(words, "1") // the factor does not matter
	}
	if len(words) != 2 || (words[0] == metadata.AllTopics) != *all {
		return c.UsageError("expected a topic or --all, and a replication factor")
	}
	topic, subject := words[0], "topic "+words[0]
	factor, err := strconv.Atoi(words[1])
	if err != nil || factor < 1 || factor > 9999 {
		return c.UsageError("%q is not a replication factor, which is a number from 1 on and comes last", words[1])
	}
	if *all {
		subject = "all topics"
	}
	item := fmt.Sprintf("%s:%d", topic, factor)
	return c.perform(operation{
		name: "the change of the replication factor of " + subject, question: fmt.Sprintf("Set the replication factor of %s to %d?", subject, factor),
		topic:   topic,
		query:   url.Values{"replication": {item}},
		idle:    fmt.Sprintf("The replication factor of %s is %d already. Nothing to do.", subject, factor),
		done:    fmt.Sprintf("The replication factor of %s is %d.", subject, factor),
		running: func(r *admin.ClusterReport) bool { return r.Operations.Replication[topic] == factor },
		needed: func(r *admin.ClusterReport) bool {
			return r.Replicating[topic] > 0 || r.Operations.Factor(topic) > 0 && r.Operations.Factor(topic) != factor
		},
		start: func(r *admin.ClusterReport) ([]stateChange, error) {
			if r.Operations.Factor(topic) > 0 || *all && len(r.Operations.Replication) > 0 {
				return nil, errOtherFactor
			}
			return []stateChange{addState(metadata.ReplicationKey, item)}, nil
		},
		cancel: func(r *admin.ClusterReport) ([]stateChange, error) {
			switch wanted := r.Operations.Replication; {
			case *all && len(wanted) > 0:
				return []stateChange{setState(metadata.ReplicationKey, "")}, nil
			case wanted[topic] > 0:
				return []stateChange{removeState(metadata.ReplicationKey, fmt.Sprintf("%s:%d", topic, wanted[topic]))}, nil
			case wanted[metadata.AllTopics] > 0:
				return nil, errors.New("the change is one of all topics: cancel it with --all")
			}
			return nil, nil
		},
	})
}
