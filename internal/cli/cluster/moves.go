package cluster

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const rebalanceAbout = `Evens out replicas, leaders and disk use, over racks, brokers and log directories, and moves as few bytes as it can.
It shows its plan, and asks.`

// Rebalance is `quire cluster rebalance`.
func Rebalance(env command.Env) *cobra.Command {
	c := newMoveCommand(env, &cobra.Command{
		Use:     "rebalance [--dry-run] [--yes] [--throttle SIZE] [--detach] [--cancel]",
		Short:   "even out replicas, leaders and disk use",
		Long:    rebalanceAbout,
		Example: "  quire cluster rebalance --throttle 100MiB",
		Args:    command.NoArgs,
	})
	c.RunE = func(_ *cobra.Command, _ []string) error {
		return c.perform(manage.Rebalance())
	}
	return c.Command
}

const decommissionAbout = `Moves all replicas off a broker, whether it runs or not, removes its vote and unregisters it.
A running node then stops, and cannot join again with its old log directories, unless --cancel allows it.
The command shows its plan, and asks.`

// Decommission is `quire cluster decommission`.
func Decommission(env command.Env) *cobra.Command {
	c := newMoveCommand(env, &cobra.Command{
		Use:     "decommission ID... [--dry-run] [--yes] [--force] [--throttle SIZE] [--detach] [--cancel]",
		Short:   "empty a broker and remove it from the cluster",
		Long:    decommissionAbout,
		Example: "  quire cluster decommission 4",
		Args:    cobra.ArbitraryArgs,
	})
	c.RunE = func(_ *cobra.Command, args []string) error {
		ids, err := parseNodeIDs(args)
		if err != nil {
			return err
		}
		return c.perform(manage.Decommission(ids))
	}
	return c.Command
}

const setReplicationAbout = `Adds or removes replicas until every partition has FACTOR of them. It shows its plan, and asks.`

const setReplicationExample = `  quire topic set-replication orders 3
  quire topic set-replication --all 3`

// SetReplication is `quire topic set-replication`.
func SetReplication(env command.Env) *cobra.Command {
	c := newMoveCommand(env, &cobra.Command{
		Use:               "set-replication (TOPIC | --all) FACTOR [--dry-run] [--yes] [--force] [--throttle SIZE] [--detach] [--cancel]",
		Short:             "change the replication factor",
		Long:              setReplicationAbout,
		Example:           setReplicationExample,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	})
	all := c.Flags().Bool("all", false, "all topics, including the internal ones")
	c.RunE = func(_ *cobra.Command, words []string) error {
		if *all {
			words = append([]string{metadata.AllTopics}, words...)
		}
		if len(words) == 1 && *c.cancel {
			words = append(words, "1") // the factor does not matter
		}
		if len(words) != 2 || (words[0] == metadata.AllTopics) != *all {
			return command.Usagef("expected a topic or --all, and a replication factor")
		}
		factor, err := strconv.Atoi(words[1])
		if err != nil || factor < 1 || factor > manage.FactorMax {
			return command.Usagef("%q is not a replication factor, which is a number from 1 on and comes last", words[1])
		}
		return c.perform(manage.SetReplication(words[0], factor))
	}
	return c.Command
}
