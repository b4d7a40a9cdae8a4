package topics

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/config"
)

const configAbout = `Shows the configs of a topic with their sources, or changes them. A key that ends in .ms takes a duration, and
one that ends in .bytes takes a size. retention.ms and retention.bytes also take "unlimited".
It asks before a change that can delete records.`

const configExample = `  quire topic config orders
  quire topic config orders retention.ms=7d retention.bytes=10GiB
  quire topic config orders --reset retention.ms`

// Config is `quire topic config`.
func Config(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "config TOPIC [KEY... | KEY=VALUE...] [--reset KEY]...",
		Short:             "show or change a topic's configs",
		Long:              configAbout,
		Example:           configExample,
		Args:              command.Args(1, -1, "a topic"),
		ValidArgsFunction: completeTopicAndKeys,
	}
	conn := connect.FlagsWithTimeout(c)
	resets := c.Flags().StringSlice("reset", nil, "remove the topic's own value of `KEY`, so that the cluster's applies")
	command.Offer(c.Flags(), "reset", connect.TopicConfigKeys()...)
	asJSON, yes := command.JSONFlag(c), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		topic := words[0]
		keys, changes, err := parseConfigWords(words[1:], *resets, manage.TopicOption)
		if err != nil {
			return command.Usagef("%v", err)
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if _, err := connect.Topic(ctx, a, topic); err != nil {
				return err
			}
			settings, err := settingsOf(ctx, a, topic)
			if len(changes) > 0 && (err == nil || client.IsDenied(err)) {
				want := declared.NewPartial()
				want.Topics[topic] = declared.Topic{Configs: canonical(declared.TopicKind, changes)}
				warned := builtin.Warn(ctx, env, a, newValidations(topic, settings, changes))
				if *dryRun {
					return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, *asJSON)
				}
				if warned && env.Terminal { // a script may register its schemas next
					if err := command.Confirm(ctx, env, "Continue?", *yes); err != nil {
						return err
					}
				}
				if err := connect.ConfirmDeletions(ctx, env, a, want, *yes); err != nil {
					return err
				}
				if err := alterConfigs(ctx, a, kmsg.ConfigResourceTypeTopic, topic, changes); err != nil {
					return client.Needs(err, "AlterConfigs on topic "+topic)
				}
				// Another broker may not show the change yet, and the user may not be allowed to look.
				if settings, err = settingsOf(ctx, a, topic); client.IsDenied(err) {
					err = nil
				}
				for key, value := range changes {
					if value != nil {
						settings = slices.DeleteFunc(settings, func(s setting) bool { return s.Key == key })
						settings = append(settings, setting{key, *value, ownSource})
					}
				}
				slices.SortFunc(settings, func(a, b setting) int { return cmp.Compare(a.Key, b.Key) })
			}
			if err != nil {
				return err
			}
			// Brokers describe Quire's own configs only where they are set. A user who may not describe configs has only the changes here.
			described := len(settings) > len(changes)
			for _, key := range keys {
				o, err := manage.TopicOption(key)
				if err != nil {
					return err
				}
				listed := slices.ContainsFunc(settings, func(s setting) bool { return s.Key == key })
				if o.Own && described && !listed {
					settings = append(settings, setting{key, o.Default, "default"})
				}
			}
			settings = slices.DeleteFunc(settings, func(s setting) bool { return len(keys) > 0 && !slices.Contains(keys, s.Key) })
			if *asJSON {
				return command.WriteJSON(env.Stdout, settings)
			}
			writeSettings(env.Stdout, settings)
			return nil
		})
	}
	return c
}

// A setting is a config of a topic.
type setting struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

const ownSource = "topic"

var sources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig: ownSource, kmsg.ConfigSourceDynamicBrokerConfig: "broker",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "cluster", kmsg.ConfigSourceStaticBrokerConfig: "server.properties",
	kmsg.ConfigSourceGroupConfig: groupSource,
}

func settingsOf(ctx context.Context, a *client.Admin, topic string) ([]setting, error) {
	configs, err := a.Configs(ctx, kmsg.ConfigResourceTypeTopic, topic)
	settings := []setting{}
	for _, c := range configs {
		if c.Value != nil {
			settings = append(settings, setting{c.Name, *c.Value, cmp.Or(sources[c.Source], "default")})
		}
	}
	return settings, client.Needs(err, "DescribeConfigs on topic "+topic)
}

func writeSettings(w io.Writer, settings []setting) {
	var rows [][]string
	for _, s := range settings {
		rows = append(rows, []string{s.Key, readable(s.Key, s.Value), s.Source})
	}
	command.WriteTable(w, []string{"KEY", "VALUE", "SOURCE"}, rows)
}

// canonical returns changes as a plan compares them.
func canonical(kind declared.Kind, changes map[string]*string) declared.Configs {
	configs := declared.Configs{}
	for key, value := range changes {
		if configs[key] = nil; value != nil {
			configs[key] = new(declared.Canonical(kind, key, *value))
		}
	}
	return configs
}

func alterConfigs(ctx context.Context, a *client.Admin, typ kmsg.ConfigResourceType, name string, changes map[string]*string) error {
	var request client.ConfigChanges
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		request.Add(typ, name, key, changes[key])
	}
	return a.AlterConfigs(ctx, request)
}

func completeTopicAndKeys(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return connect.CompleteTopics(c, args, typed)
	}
	return completeConfigs(config.Topic, connect.TopicConfigKeys)(c, args, typed)
}

// configWords are the values of all configs that take one of a few words. Each config's own check picks among them.
var configWords = []string{
	"true", "false", "delete", "compact", "CreateTime", "LogAppendTime", "producer", "uncompressed", "gzip", "snappy", "lz4", "zstd",
	"earliest", "latest", "read_committed", "read_uncommitted",
}

// completeConfigs completes a key, and after KEY= its value.
func completeConfigs(table func() []config.Option, keys func() []string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		key, value, hasValue := strings.Cut(typed, "=")
		o, known := config.Lookup(table(), key)
		if !hasValue || !known || o.Validate("any text") == nil {
			return command.CompleteWords(keys)(c, args, typed)
		}
		var pairs []string
		for _, word := range command.Matching(configWords, value) {
			if o.Validate(word) == nil {
				pairs = append(pairs, key+"="+word)
			}
		}
		return pairs, cobra.ShellCompDirectiveNoFileComp
	}
}

// parseConfigWords reads either keys to show, or KEY=VALUE words and keys to reset. It returns all keys. In changes, nil resets.
func parseConfigWords(
	words, resets []string, option func(key string) (*config.Option, error),
) (keys []string, changes map[string]*string, _ error) {
	keys, changes = words, map[string]*string{}
	if len(resets) > 0 || slices.ContainsFunc(words, func(w string) bool { return strings.Contains(w, "=") }) {
		values, err := parsePairs(words, option)
		if err != nil {
			return nil, nil, err
		}
		for key, value := range values {
			changes[key] = &value
		}
		for _, key := range resets {
			if changes[key] != nil {
				return nil, nil, fmt.Errorf("%s is both set and reset", key)
			}
			changes[key] = nil
		}
		keys = slices.Sorted(maps.Keys(changes))
	}
	for i, key := range keys {
		if _, err := option(key); err != nil && i > 0 && len(changes) == 0 {
			return nil, nil, fmt.Errorf("%w\nTo set a value, write %s=%s", err, keys[i-1], key)
		} else if err != nil {
			return nil, nil, err
		}
	}
	return keys, changes, nil
}

func parseConfigs(pairs []string) (map[string]string, error) {
	return parsePairs(pairs, manage.TopicOption)
}

// parsePairs reads KEY=VALUE words, and turns values with units into the numbers that a broker takes.
func parsePairs(pairs []string, option func(key string) (*config.Option, error)) (map[string]string, error) {
	values := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("expected KEY=VALUE, got %q", pair)
		}
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if _, twice := values[key]; twice {
			return nil, fmt.Errorf("%s is set twice", key)
		}
		o, err := option(key)
		if err != nil {
			return nil, err
		}
		if values[key], err = manage.WithoutUnit(key, value); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if err := o.Validate(values[key]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func isNumber(text string) bool {
	_, err := strconv.ParseInt(text, 10, 64)
	return err == nil
}

// readable is a value with its meaning, such as "604800000 (7d)".
func readable(key, value string) string {
	if meaning := manage.Meaning(key, value); meaning != "" {
		return value + " (" + meaning + ")"
	}
	return value
}
