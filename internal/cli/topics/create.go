package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/schemaregistry"
)

const createAbout = `Creates topics. What the flags leave out is the cluster's default. Configs take units, as in quire topic config.`

const createExample = `  quire topic create orders --partitions 6 --retention 30d
  quire topic create customers --compact --config segment.bytes=100MiB`

// Create is `quire topic create`.
func Create(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "create NAME...",
		Short:   "create topics",
		Long:    createAbout,
		Example: createExample,
		Args:    command.Args(1, -1, "a topic name"),
	}
	conn := connect.FlagsWithTimeout(c)
	partitions := c.Flags().Int32P("partitions", "p", 0, "create `N` partitions")
	replicas := c.Flags().Int16P("replication-factor", "r", 0, "keep `N` replicas of each partition")
	pairs := c.Flags().StringArrayP("config", "c", nil, "set a topic config, as `KEY=VALUE`; may be repeated")
	command.Offer(c.Flags(), "config", connect.TopicConfigKeys()...)
	retention := c.Flags().String("retention", "", "keep records for this `DURATION`, such as 7d, or unlimited")
	compact := c.Flags().Bool("compact", false, "keep the latest record of each key; with --retention, only for that long")
	ifMissing := c.Flags().Bool("if-not-exists", false, "succeed if the topic exists, and leave it as it is")
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, names []string) error {
		w := client.NewTopic{Partitions: -1, Replication: -1}
		if c.Flags().Changed("partitions") {
			w.Partitions = int64(*partitions)
		}
		if c.Flags().Changed("replication-factor") {
			w.Replication = int64(*replicas)
		}
		tooFewPartitions := c.Flags().Changed("partitions") && w.Partitions < 1
		tooFewReplicas := c.Flags().Changed("replication-factor") && w.Replication < 1
		if tooFewPartitions || tooFewReplicas {
			return command.Usagef("--partitions and --replication-factor must be at least 1")
		}
		if c.Flags().Changed("retention") {
			if isNumber(*retention) && *retention != "-1" {
				return command.Usagef("--retention needs a unit, such as %sd or %[1]sh", *retention)
			}
			*pairs = append(*pairs, "retention.ms="+*retention)
		}
		if *compact && c.Flags().Changed("retention") {
			*pairs = append(*pairs, "cleanup.policy=compact,delete")
		} else if *compact {
			*pairs = append(*pairs, "cleanup.policy=compact")
		}
		var err error
		if w.Configs, err = parseConfigs(*pairs); err == nil {
			err = config.ValidateTopic(w.Configs)
		}
		if err != nil {
			return command.Usagef("%v", err)
		}
		if meant := flagsMeant(names); meant != "" {
			return command.Usagef("write %s; to create a topic whose name is a number, name it alone", meant)
		}
		for _, name := range names {
			if strings.Contains(name, "=") {
				return command.Usagef("%q is not a topic name; a config needs --config before it", name)
			}
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if *dryRun {
				return previewCreation(ctx, env, a, w, names, *ifMissing)
			}
			var failures []error
			for _, w.Name = range names {
				failures = append(failures, createOne(ctx, env, a, &w, *ifMissing))
			}
			return errors.Join(failures...)
		})
	}
	return c
}

// flagsMeant returns the flags that numbers after a topic's name probably stand for, as in "orders 6 3", or "".
func flagsMeant(names []string) string {
	switch {
	case len(names) < 2 || isNumber(names[0]) || !isNumber(names[1]):
		return ""
	case len(names) > 2 && isNumber(names[2]):
		return fmt.Sprintf("--partitions %s --replication-factor %s", names[1], names[2])
	}
	return "--partitions " + names[1]
}

func previewCreation(ctx context.Context, env command.Env, a *client.Admin, w client.NewTopic, names []string, ifMissing bool) error {
	existing, err := a.TopicNames(ctx)
	if err != nil {
		return err
	}
	t := declared.Topic{Partitions: int32(max(w.Partitions, 0)), Replicas: int16(max(w.Replication, 0)), Configs: declared.Configs{}}
	for key, value := range w.Configs {
		t.Configs[key] = &value
	}
	want := declared.NewPartial()
	for _, name := range names {
		if !slices.Contains(existing, name) {
			want.Topics[name] = t
		} else if !ifMissing {
			return fmt.Errorf("topic %s already exists", name)
		}
	}
	return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, false)
}

func createOne(ctx context.Context, env command.Env, a *client.Admin, w *client.NewTopic, ifMissing bool) error {
	resp, err := a.CreateTopic(ctx, *w)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		switch {
		case t.ErrorCode == kerr.TopicAlreadyExists.Code && ifMissing:
			fmt.Fprintf(env.Stdout, "Topic %s exists already.\n", w.Name)
		case t.ErrorCode != 0:
			return client.Needs(client.BrokerError(t.ErrorCode, t.ErrorMessage), "Create on topic "+w.Name)
		case t.NumPartitions < 1: // the user may not describe its configs
			fmt.Fprintf(env.Stdout, "Created topic %s.\n", w.Name)
		default:
			fmt.Fprintf(env.Stdout, "Created topic %s with %s and replication factor %d.\n",
				w.Name, command.Count(int64(t.NumPartitions), "partition"), t.ReplicationFactor)
		}
		if t.ErrorCode == 0 {
			builtin.Warn(ctx, env, a, schemaregistry.Demands(w.Name, w.Configs))
		}
	}
	return nil
}
