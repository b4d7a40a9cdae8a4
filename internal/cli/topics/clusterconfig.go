package topics

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

const clusterConfigAbout = `Shows or changes the dynamic broker configs that hold for the whole cluster.
They take precedence over each node's file.
Values take units, as in quire topic config. It asks before a change that can delete records.`

const clusterConfigExample = `  quire cluster config
  quire cluster config min.insync.replicas=2 balancer.auto.enable=true
  quire cluster config --reset balancer.auto.enable`

// ClusterConfig is `quire cluster config`.
func ClusterConfig(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "config [KEY=VALUE...] [--reset KEY]...",
		Short:             "show or change the configs of the whole cluster",
		Long:              clusterConfigAbout,
		Example:           clusterConfigExample,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeConfigs(config.Broker, ClusterConfigKeys),
	}
	conn := connect.FlagsWithTimeout(c)
	resets := c.Flags().StringSlice("reset", nil, "remove the cluster's value of `KEY`, so that each node's file applies")
	command.Offer(c.Flags(), "reset", ClusterConfigKeys()...)
	asJSON, yes := command.JSONFlag(c), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		values, err := parsePairs(words, manage.ClusterOption)
		if err != nil {
			return command.Usagef("%v", err)
		}
		changes := map[string]*string{}
		for key, value := range values {
			changes[key] = &value
		}
		for _, key := range *resets {
			if _, err := manage.ClusterOption(key); err != nil {
				return command.Usagef("%v", err)
			}
			if _, twice := changes[key]; twice {
				return command.Usagef("%s is named twice", key)
			}
			changes[key] = nil
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if len(changes) == 0 {
				return showClusterConfig(ctx, env, a, *asJSON)
			}
			want := declared.NewPartial()
			want.Settings = canonical(declared.ClusterKind, changes)
			if *dryRun {
				return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, *asJSON)
			}
			if err := connect.ConfirmDeletions(ctx, env, a, want, *yes); err != nil {
				return err
			}
			if err := alterConfigs(ctx, a, kmsg.ConfigResourceTypeBroker, "", changes); err != nil {
				return client.Needs(err, "AlterConfigs on the cluster")
			}
			if *asJSON {
				return showClusterConfig(ctx, env, a, true)
			}
			fmt.Fprintf(env.Stdout, "Changed %s for the cluster.\n", strings.Join(slices.Sorted(maps.Keys(changes)), ", "))
			return nil
		})
	}
	return c
}

func showClusterConfig(ctx context.Context, env command.Env, a *client.Admin, asJSON bool) error {
	configs, err := a.Configs(ctx, kmsg.ConfigResourceTypeBroker, "")
	if err != nil {
		return client.Needs(err, "DescribeConfigs on the cluster")
	}
	settings := []setting{}
	for _, c := range configs {
		switch {
		case metadata.IsState(c.Name): // quire cluster status shows it
		case c.Value == nil:
			settings = append(settings, setting{c.Name, "[hidden]", sources[c.Source]})
		default:
			settings = append(settings, setting{c.Name, *c.Value, sources[c.Source]})
		}
	}
	if asJSON {
		return command.WriteJSON(env.Stdout, settings)
	}
	writeSettings(env.Stdout, settings)
	return nil
}

// ClusterConfigKeys lists the broker configs that quire cluster config can change.
func ClusterConfigKeys() (keys []string) {
	for _, o := range config.Broker() {
		if o.Mode != config.ReadOnly && !metadata.IsState(o.Key) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}
