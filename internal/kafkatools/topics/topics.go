package topics

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const topicsLogger = "org.apache.kafka.tools.TopicCommand"

const useKafkaConfigs = " (To alter topic configurations, the kafka-configs tool can be used.)"

var topicsPurpose = jopt.Purpose{
	Help:        "List, inspect, create, grow and delete topics.",
	NoArguments: "Create, delete, describe, or change a topic.",
}

// topicsParser is the command line of kafka-topics.
func topicsParser() *jopt.Parser {
	var keys []string
	for _, o := range config.Topic() {
		if !o.Internal && !o.Own {
			keys = append(keys, o.Key)
		}
	}
	return jopt.New(
		toolclient.ServerOption("Required."),
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "list", Help: "Print the names of the topics."},
		jopt.Option{Name: "create", Help: "Create the topic --topic."},
		jopt.Option{Name: "delete", Help: "Delete the topics that match --topic, with their records."},
		jopt.Option{Name: "alter", Help: "Add partitions to the topics that match --topic. To change settings, use kafka-configs."},
		jopt.Option{Name: "describe", Help: "Show each topic's settings, and the leader and replicas of its partitions."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "A name for --create; for the other actions, a regular expression."},
		jopt.Option{Name: "topic-id", Arg: jopt.RequiredArg, ArgName: "topic-id", Help: "With --describe: find the topic by its id."},
		jopt.Option{Name: "config", Arg: jopt.RequiredArg, ArgName: "name=value",
			Help: "With --create: a setting of the topic. Repeatable. Keys: " + strings.Join(keys, ", ") + "."},
		jopt.Option{Name: "delete-config", Arg: jopt.RequiredArg, ArgName: "name", Help: "Ignored, with a warning. Use kafka-configs."},
		jopt.Option{Name: "partitions", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "count",
			Help: "With --create: the number of partitions, by default the broker's num.partitions. With --alter: the new " +
				"total; keys then map to other partitions than before."},
		jopt.Option{Name: "replication-factor", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "count",
			Help: "With --create: copies of each partition. By default, the broker's default.replication.factor."},
		jopt.Option{Name: "replica-assignment", Arg: jopt.RequiredArg, ArgName: "list",
			Help: "The brokers of each partition, preferred leader first: 1:2,2:3 puts partition 0 on brokers 1 and 2, and " +
				"partition 1 on 2 and 3."},
		jopt.Option{Name: "under-replicated-partitions", Help: "With --describe: only partitions with a replica out of sync."},
		jopt.Option{Name: "unavailable-partitions", Help: "With --describe: only partitions without a live leader."},
		jopt.Option{Name: "under-min-isr-partitions",
			Help: "With --describe: only partitions with fewer in-sync replicas than min.insync.replicas."},
		jopt.Option{Name: "at-min-isr-partitions", Help: "With --describe: only partitions with exactly min.insync.replicas in sync."},
		jopt.Option{Name: "topics-with-overrides", Help: "With --describe: only topics with settings that are not the defaults."},
		jopt.Option{Name: "if-exists", Help: "With --alter, --delete or --describe: a missing topic is no error."},
		jopt.Option{Name: "if-not-exists", Help: "With --create: an existing topic is no error."},
		jopt.Option{Name: "exclude-internal", Help: "With --list or --describe: leave out internal topics."},
		jopt.Option{Name: "partition-size-limit-per-response", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "count",
			Help: "With --describe: how many partitions to ask for in one request."},
	)
}

// Run is kafka-topics.
func Run(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseTopics(env, args)
	if err == nil {
		var t *topicsCommand
		if t, err = newTopicsCommand(env, set); err == nil {
			defer t.Close()
			return t.report(t.run(ctx))
		}
	}
	return topicsEnd(env, err)
}

// topicsEnd reports an error from before the client was created. As in Kafka the message is printed twice, but without the stack
// frames.
func topicsEnd(env command.Env, err error) int {
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	e := javacompat.AsException(err)
	fmt.Fprintf(env.Stderr, "%s\n%s\n\n", e.Text(), e.Trace())
	return 1
}

// topicActions are the options of which there must be exactly one.
var topicActions = []string{"alter", "create", "describe", "list", "delete"}

func parseTopics(env command.Env, args []string) (*jopt.OptionSet, error) {
	parser := topicsParser()
	set, err := parser.Parse(args)
	if err != nil {
		return nil, err
	}
	if err := set.HelpOrVersion(env, args, topicsPurpose); err != nil {
		return nil, err
	}
	if set.CountOf(topicActions...) != 1 {
		return nil, parser.Usage("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
	}
	if set.Has("delete-config") {
		fmt.Fprintln(env.Stderr, "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully removed in future releases.")
	}
	if err := requireForTopics(env, set); err != nil {
		return nil, err
	}
	return set, conflictsOfTopics(set)
}

func requireForTopics(env command.Env, set *jopt.OptionSet) error {
	if !set.Has("bootstrap-server") {
		return javacompat.Throw(javacompat.IllegalArgument, "--bootstrap-server must be specified")
	}
	if set.Has("describe") && set.Has("if-exists") {
		switch {
		case !set.Has("topic") && !set.Has("topic-id"):
			return set.Parser.Usage("--topic or --topic-id is required to describe a topic")
		case set.Has("topic") && set.Has("topic-id"):
			fmt.Fprintln(env.Stdout, "Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID")
		}
	}
	if !set.Has("list") && !set.Has("describe") {
		if err := set.Require("topic"); err != nil {
			return err
		}
	}
	if set.Has("alter") {
		if set.Has("config") {
			return set.Parser.Usage(`Option combination "[[bootstrap-server], [config]]" can't be used with option "[alter]"%s`, useKafkaConfigs)
		}
		return set.Require("partitions")
	}
	return nil
}

// conflictsOfTopics refuses options that do not belong to the action.
func conflictsOfTopics(set *jopt.OptionSet) error {
	reports := []string{"under-replicated-partitions", "under-min-isr-partitions", "at-min-isr-partitions", "unavailable-partitions"}
	rows := []struct {
		option  string
		actions []string // the actions that allow the option
		others  []string // the options that conflict with it
	}{
		{"config", []string{"alter", "create"}, nil},
		{"partitions", []string{"alter", "create"}, nil},
		{"replication-factor", []string{"create"}, nil},
		{"replica-assignment", []string{"alter", "create"}, nil},
		{"under-replicated-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"under-min-isr-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"at-min-isr-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"unavailable-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"topics-with-overrides", []string{"describe"}, reports},
		{"if-exists", []string{"alter", "delete", "describe"}, nil},
		{"if-not-exists", []string{"create"}, nil},
		{"exclude-internal", []string{"list", "describe"}, nil},
	}
	for _, row := range rows {
		var refused []string
		for _, action := range topicActions {
			if !slices.Contains(row.actions, action) {
				refused = append(refused, action)
			}
		}
		if err := set.Conflict(row.option, append(refused, row.others...)...); err != nil {
			return err
		}
		if row.option == "replica-assignment" && set.Has("create") {
			if err := set.Conflict("replica-assignment", "partitions", "replication-factor"); err != nil {
				return err
			}
		}
	}
	return nil
}

// topicsCommand is one call of the tool, with its client.
type topicsCommand struct {
	*client.Admin
	env command.Env
	set *jopt.OptionSet
}

func newTopicsCommand(env command.Env, set *jopt.OptionSet) (*topicsCommand, error) {
	props, err := toolclient.PropertiesFromFlag(set, "command-config")
	if err != nil {
		return nil, err
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return nil, err
	}
	props["bootstrap.servers"] = servers
	admin, err := client.NewAdmin(toolclient.AdminLog(env), props, "adminclient-1")
	if err != nil {
		return nil, err
	}
	return &topicsCommand{admin, env, set}, nil
}

// report prints an error of the action, and returns the exit code.
func (t *topicsCommand) report(err error) int {
	if err == nil {
		return 0
	}
	e := javacompat.AsException(err)
	fmt.Fprintf(t.env.Stdout, "Error while executing topic command : %s\n", e.Text())
	javacompat.LogLine(t.env.Stderr, "ERROR", e.Trace()+"\n", topicsLogger, nil)
	return 1
}

func (t *topicsCommand) run(ctx context.Context) error {
	switch {
	case t.set.Has("create"):
		return t.create(ctx)
	case t.set.Has("alter"):
		return t.alter(ctx)
	case t.set.Has("list"):
		return t.list(ctx)
	case t.set.Has("describe"):
		return t.describe(ctx)
	}
	return t.delete(ctx)
}

// names returns the topics that --topic matches, sorted, or all.
func (t *topicsCommand) names(ctx context.Context) ([]string, error) {
	pattern, hasPattern, err := t.set.Text("topic")
	if err != nil {
		return nil, err
	}
	resp, err := t.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return nil, err
	}
	allows := func(string) bool { return true }
	if hasPattern || t.set.Has("topic") {
		filter, err := newTopicFilter(pattern)
		if err != nil {
			return nil, err
		}
		allows = filter.allows
	}
	var names []string
	for _, topic := range resp.Topics {
		name := *topic.Topic
		if t.set.Has("exclude-internal") && (topic.IsInternal || isInternal(name)) {
			continue
		}
		if allows(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// mustExist fails if --topic was given and matches nothing.
func (t *topicsCommand) mustExist(found []string) error {
	wanted, ok, _ := t.set.Text("topic")
	if len(found) > 0 || !ok || wanted == "" || t.set.Has("if-exists") {
		return nil
	}
	return javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Topic '%s' does not exist as expected", wanted))
}

func (t *topicsCommand) list(ctx context.Context) error {
	names, err := t.names(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(t.env.Stdout, strings.Join(names, "\n"))
	return nil
}

func (t *topicsCommand) delete(ctx context.Context) error {
	names, err := t.names(ctx)
	if err != nil {
		return err
	}
	if err := t.mustExist(names); err != nil || len(names) == 0 {
		return err
	}
	failed, err := t.DeleteTopics(ctx, names)
	if err == nil && len(failed) > 0 {
		err = failed[0].Err
	}
	return err
}
