package topics

import (
	"cmp"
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
)

const groupConfigAbout = `Shows the configs of a group with their sources, or changes them. The group need not exist yet.
A key that ends in .ms takes a duration. The keys that begin with consumer., share. and streams. apply to groups of that type.`

const groupConfigExample = `  quire group config workers
  quire group config workers share.delivery.backoff.ms=10s share.delivery.backoff.max.ms=1m
  quire group config workers --reset share.delivery.backoff.ms`

// GroupConfig is `quire group config`. groups lists the groups of a cluster.
func GroupConfig(env command.Env, groups connect.NameLister) *cobra.Command {
	c := &cobra.Command{
		Use:     "config GROUP [KEY... | KEY=VALUE...] [--reset KEY]...",
		Short:   "show or change a group's configs",
		Long:    groupConfigAbout,
		Example: groupConfigExample,
		Args:    command.Args(1, -1, "a group"),
		ValidArgsFunction: func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return connect.CompleteFrom(groups)(c, args, typed)
			}
			return completeConfigs(config.Group, manage.GroupConfigKeys)(c, args, typed)
		},
	}
	conn := connect.FlagsWithTimeout(c)
	resets := c.Flags().StringSlice("reset", nil, "remove the group's own value of `KEY`, so that the default applies")
	command.Offer(c.Flags(), "reset", manage.GroupConfigKeys()...)
	asJSON, dryRun := command.JSONFlag(c), command.DryRunFlag(c)
	command.YesFlag(c) // no change needs it, but a script may give it to every command for configs
	c.RunE = func(_ *cobra.Command, words []string) error {
		group := words[0]
		keys, changes, err := parseConfigWords(words[1:], *resets, manage.GroupOption)
		if err != nil {
			return command.Usagef("%v", err)
		}
		if key, _, isPair := strings.Cut(group, "="); group == "" || (isPair && slices.Contains(manage.GroupConfigKeys(), key)) {
			return command.Usagef("expected a group before the configs")
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if len(changes) > 0 && *dryRun {
				warnOfDeadLetterTopic(ctx, env, a, group, changes)
				want := declared.NewPartial()
				want.Groups[group] = canonical(declared.GroupKind, changes)
				return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, *asJSON)
			}
			if err := alterConfigs(ctx, a, kmsg.ConfigResourceTypeGroupConfig, group, changes); err != nil {
				return client.Needs(err, "AlterConfigs on group "+group)
			}
			settings, err := groupSettings(ctx, a, group, keys, changes)
			if err != nil {
				return err
			}
			warnOfMisspeltGroup(ctx, env, a, groups, group)
			warnOfDeadLetterTopic(ctx, env, a, group, changes)
			if *asJSON {
				return command.WriteJSON(env.Stdout, settings)
			}
			writeSettings(env.Stdout, settings)
			return nil
		})
	}
	return c
}

// warnOfMisspeltGroup says nothing if the groups cannot be listed soon.
func warnOfMisspeltGroup(ctx context.Context, env command.Env, a *client.Admin, groups connect.NameLister, group string) {
	ctx, cancel := context.WithTimeout(ctx, extrasPatience)
	defer cancel()
	names, err := groups(ctx, a)
	if hint := command.DidYouMean(names, group); err == nil && hint != "" && !slices.Contains(names, group) {
		fmt.Fprintln(env.Stderr, command.Printable("Warning: group "+group+" does not exist yet"+hint))
	}
}

const groupSource = "group"

// groupSettings returns the configs with the given keys, or all. It trusts the changes more than a broker, which may not have them yet.
func groupSettings(ctx context.Context, a *client.Admin, group string, keys []string, changes map[string]*string) ([]setting, error) {
	described, err := a.Configs(ctx, kmsg.ConfigResourceTypeGroupConfig, group)
	if onlyAlters := len(changes) > 0 && client.IsDenied(err); err != nil && !onlyAlters {
		return nil, client.Needs(err, "DescribeConfigs on group "+group)
	}
	byKey := map[string]setting{}
	for _, o := range config.Group() {
		if o.Own && err == nil { // brokers describe these only where they are set
			byKey[o.Key] = setting{o.Key, o.Default, "default"}
		}
	}
	for _, c := range described {
		if c.Value != nil {
			byKey[c.Name] = setting{c.Name, *c.Value, cmp.Or(sources[c.Source], "default")}
		}
	}
	for key, value := range changes {
		if value != nil {
			byKey[key] = setting{key, *value, groupSource}
		}
	}
	settings := []setting{}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if len(keys) == 0 || slices.Contains(keys, key) {
			settings = append(settings, byKey[key])
		}
	}
	return settings, nil
}
