package topics

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const addPartitionsAbout = `Adds partitions until the topic has N, after asking. Records stay where they are, so a key's new
records may go to another partition than its old ones. Partitions cannot be removed. quire topic repartition keeps the order of keys.`

const addPartitionsMisuse = "expected a topic, and --total with the number of partitions that it is to have"

// AddPartitions is `quire topic add-partitions`.
func AddPartitions(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "add-partitions TOPIC --total N",
		Short:             "raise the number of partitions",
		Long:              addPartitionsAbout,
		Example:           "  quire topic add-partitions orders --total 12",
		Args:              command.ArgsOr(cobra.ExactArgs(1), addPartitionsMisuse),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	}
	conn := connect.FlagsWithTimeout(c)
	total, yes := c.Flags().Int32("total", 0, "the topic has `N` partitions afterwards"), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		if *total < 1 {
			return command.Usagef(addPartitionsMisuse)
		}
		name, wanted := words[0], command.Count(int64(*total), "partition")
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			t, err := connect.Topic(ctx, a, name)
			if err != nil {
				return err
			}
			now := len(t.Partitions)
			switch {
			case t.IsInternal:
				return fmt.Errorf("%s is an internal topic; with more partitions, its coordinators would not find their state", name)
			case now > int(*total):
				return fmt.Errorf("%s has %d partitions, and none can be removed: --total is the number afterwards", name, now)
			case now == int(*total):
				fmt.Fprintf(env.Stdout, "Topic %s has %s already.\n", name, wanted)
				return nil
			}
			want := declared.NewPartial()
			want.Topics[name] = declared.Topic{Partitions: *total}
			if *dryRun {
				return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, false)
			}
			if !*yes {
				question := fmt.Sprintf("Go from %d to %s in %s on %s?", now, wanted, name, a.Address())
				if err := connect.ConfirmChange(ctx, env, a, want, question); err != nil {
					return err
				}
			}
			if err := a.CreatePartitions(ctx, []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: *total}}); err != nil {
				return client.Needs(err, "Alter on topic "+name)
			}
			fmt.Fprintf(env.Stdout, "Topic %s now has %s.\n", name, wanted)
			return nil
		})
	}
	return c
}
