package cluster

import (
	"strconv"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/command"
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
	return c.perform(manage.Rebalance())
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
	return c.perform(manage.Decommission(ids))
}

const setReplicationAbout = `Examples:
  quire topic set-replication orders 3
  quire topic set-replication --all 3

Usage: quire topic set-replication (TOPIC | --all) FACTOR [--dry-run] [--yes] [--force] [--throttle SIZE] [--detach] [--cancel]

Adds or removes replicas until every partition has FACTOR of them. It shows its plan, and asks.`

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
	factor, err := strconv.Atoi(words[1])
	if err != nil || factor < 1 || factor > manage.FactorMax {
		return c.UsageError("%q is not a replication factor, which is a number from 1 on and comes last", words[1])
	}
	return c.perform(manage.SetReplication(words[0], factor))
}
