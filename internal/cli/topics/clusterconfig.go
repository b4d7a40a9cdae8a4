package topics

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

const clusterConfigAbout = `Shows or changes the dynamic broker configs that hold for the whole cluster.
They take precedence over each node's file.
Values take units, as in quire topic config. It asks before a change of retention or of the cleanup policy.`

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
		values, err := parsePairs(words, clusterOption)
		if err != nil {
			return command.Usagef("%v", err)
		}
		var request client.ConfigChanges
		keys := slices.Sorted(maps.Keys(values))
		for _, key := range keys {
			request.Add(kmsg.ConfigResourceTypeBroker, "", key, new(values[key]))
		}
		for _, key := range *resets {
			if _, err := clusterOption(key); err != nil {
				return command.Usagef("%v", err)
			}
			if slices.Contains(keys, key) {
				return command.Usagef("%s is named twice", key)
			}
			request.Add(kmsg.ConfigResourceTypeBroker, "", key, nil)
			keys = append(keys, key)
		}
		risks := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			canDelete := strings.Contains(key, "retention.") || key == "log.cleanup.policy"
			return !canDelete
		})
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if len(keys) == 0 {
				return showClusterConfig(ctx, env, a, *asJSON)
			}
			change := configChange{request: request, keys: keys, risks: risks, resource: "the cluster", victims: "every topic"}
			if *dryRun {
				return change.preview(ctx, env, a, *asJSON)
			}
			if err := change.apply(ctx, env, a, *yes); err != nil {
				return err
			}
			if *asJSON {
				return showClusterConfig(ctx, env, a, true)
			}
			fmt.Fprintf(env.Stdout, "Changed %s for the cluster.\n", strings.Join(keys, ", "))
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

func clusterOption(key string) (*config.Option, error) {
	switch o, ok := config.BrokerOption(key); {
	case !ok:
		var names []string
		for _, o := range config.Broker() {
			names = append(names, o.Key)
		}
		return nil, fmt.Errorf("no broker config %q%s", key, command.DidYouMean(names, key))
	case o.Mode == config.ReadOnly:
		return nil, fmt.Errorf("%s cannot change while a node runs: set it in each node's file, and restart them", key)
	case metadata.IsState(key):
		return nil, fmt.Errorf("%s belongs to the commands of quire cluster", key)
	default:
		return o, nil
	}
}
