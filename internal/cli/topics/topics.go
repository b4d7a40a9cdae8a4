package topics

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/cli/javacompat/jopt"
	"github.com/quire-log/quire/internal/config"
)

const topicsLogger = "org.apache.kafka.tools.TopicCommand"

// The words of kafka-topics that stand in more than one place.
const (
	topicsPurpose   = "This tool helps to create, delete, describe, or change a topic."
	useKafkaConfigs = " (To alter topic configurations, the kafka-configs tool can be used.)"
)

// topicsParser is the command line of kafka-topics.
func topicsParser() *jopt.Parser {
	var keys strings.Builder
	for _, o := range config.Topic() {
		if !o.Internal && !o.Own {
			keys.WriteString("\t" + o.Key + "\n")
		}
	}
	return jopt.New(
		client.ServerOption("REQUIRED: The Kafka server to connect to."),
		client.AdminConfigOption("command config property file"),
		jopt.Option{Name: "list", Help: "List all available topics."},
		jopt.Option{Name: "create", Help: "Create a new topic."},
		jopt.Option{Name: "delete", Help: "Delete a topic."},
		jopt.Option{Name: "alter", Help: "Alter the number of partitions and replica assignment." + useKafkaConfigs},
		jopt.Option{Name: "describe", Help: "List details for the given topics."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic", Help: "The topic to create, alter, describe or delete. It also accepts a regular expression, except for --create option."},
		jopt.Option{Name: "topic-id", Arg: jopt.RequiredArg, ArgName: "topic-id", Help: "The topic-id to describe."},
		jopt.Option{Name: "config", Arg: jopt.RequiredArg, ArgName: "name=value", Help: "A topic configuration override for the topic being created. The following is a list of valid configurations: \n" +
			keys.String() + "See the Kafka documentation for full details on the topic configs. It is supported only in combination with --create." + useKafkaConfigs},
		jopt.Option{Name: "delete-config", Arg: jopt.RequiredArg, ArgName: "name", Help: "This option is no longer supported and has been deprecated since 4.0"},
		jopt.Option{Name: "partitions", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "# of partitions", Help: "The number of partitions for the topic being created or altered. If not supplied with --create, the topic uses the cluster default. " +
			"(WARNING: If partitions are increased for a topic that has a key, the partition logic or ordering of the messages will be affected)."},
		jopt.Option{Name: "replication-factor", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "replication factor", Help: "The replication factor for each partition in the topic being created. If not supplied, the topic uses the cluster default."},
		jopt.Option{Name: "replica-assignment", Arg: jopt.RequiredArg, ArgName: "broker_id_for_part1_replica1 : broker_id_for_part1_replica2 , broker_id_for_part2_replica1 : broker_id_for_part2_replica2 , ...",
			Help: "A list of manual partition-to-broker assignments for the topic being created or altered."},
		jopt.Option{Name: "under-replicated-partitions", Help: "If set when describing topics, only show under-replicated partitions."},
		jopt.Option{Name: "unavailable-partitions", Help: "If set when describing topics, only show partitions whose leader is not available."},
		jopt.Option{Name: "under-min-isr-partitions", Help: "If set when describing topics, only show partitions whose isr count is less than the configured minimum."},
		jopt.Option{Name: "at-min-isr-partitions", Help: "If set when describing topics, only show partitions whose isr count is equal to the configured minimum."},
		jopt.Option{Name: "topics-with-overrides", Help: "If set when describing topics, only show topics that have overridden configs."},
		jopt.Option{Name: "if-exists", Help: "If set when altering or deleting or describing topics, the action will only execute if the topic exists."},
		jopt.Option{Name: "if-not-exists", Help: "If set when creating topics, the create request will not fail if the topic already exists, but the request will still be sent."},
		jopt.Option{Name: "exclude-internal", Help: "Exclude internal topics when listing or describing topics. By default, the internal topics are included."},
		jopt.Option{Name: "partition-size-limit-per-response", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "maximum number of partitions per response",
			Help: "The maximum partition size to be included in one DescribeTopicPartitions response."},
	)
}

// Run is kafka-topics.
func Run(env command.Env, args []string) int {
	set, err := parseTopics(env, args)
	if err == nil {
		var t *topicsCommand
		if t, err = newTopicsCommand(env, set); err == nil {
			defer t.Close()
			return t.report(t.run())
		}
	}
	return topicsEnd(env, err)
}

// topicsEnd reports what went wrong before the tool had a client: the message twice, and a stack trace that we do not have.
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
	if len(args) == 0 {
		return nil, parser.Usage("Create, delete, describe, or change a topic.")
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
		actions []string // that it belongs to
		others  []string // that it cannot stand beside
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
	props, err := client.PropertiesFromFlag(set, "command-config")
	if err != nil {
		return nil, err
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return nil, err
	}
	props["bootstrap.servers"] = servers
	admin, err := client.NewAdmin(env, props, "adminclient-1")
	if err != nil {
		return nil, err
	}
	return &topicsCommand{admin, env, set}, nil
}

// report tells an error of the work itself. It returns the exit code.
func (t *topicsCommand) report(err error) int {
	if err == nil {
		return 0
	}
	e := javacompat.AsException(err)
	fmt.Fprintf(t.env.Stdout, "Error while executing topic command : %s\n", e.Text())
	javacompat.LogLine(t.env.Stderr, "ERROR", e.Trace()+"\n", topicsLogger, nil)
	return 1
}

func (t *topicsCommand) run() error {
	switch {
	case t.set.Has("create"):
		return t.create()
	case t.set.Has("alter"):
		return t.alter()
	case t.set.Has("list"):
		return t.list()
	case t.set.Has("describe"):
		return t.describe()
	}
	return t.delete()
}

// names returns the topics that --topic matches, sorted, or all.
func (t *topicsCommand) names() ([]string, error) {
	pattern, hasPattern, err := t.set.Text("topic")
	if err != nil {
		return nil, err
	}
	resp, err := t.Metadata("listTopics", nil)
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

// mustExist complains when --topic was given and nothing found.
func (t *topicsCommand) mustExist(found []string) error {
	wanted, ok, _ := t.set.Text("topic")
	if len(found) > 0 || !ok || wanted == "" || t.set.Has("if-exists") {
		return nil
	}
	return javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Topic '%s' does not exist as expected", wanted))
}

func (t *topicsCommand) list() error {
	names, err := t.names()
	if err != nil {
		return err
	}
	fmt.Fprintln(t.env.Stdout, strings.Join(names, "\n"))
	return nil
}

func (t *topicsCommand) delete() error {
	names, err := t.names()
	if err != nil {
		return err
	}
	if err := t.mustExist(names); err != nil || len(names) == 0 {
		return err
	}
	failed, err := t.DeleteTopics(names)
	if err == nil && len(failed) > 0 {
		err = failed[0].Err
	}
	return err
}
