package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var streamsGroupsPurpose = jopt.Purpose{
	Help:        "Inspect and delete streams groups, and move their offsets.",
	NoArguments: "This tool helps to list, describe, delete and manage the offsets of streams groups.",
}

var streamsStates = []string{"Empty", "NotReady", "Stable", "Assigning", "Reconciling", "Dead"}

func streamsGroupsParser() *jopt.Parser {
	return jopt.New(append(resetOptions(),
		toolclient.ServerOption("Required."),
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "group id",
			Help: "The streams group to act on: the application's id."},
		jopt.Option{Name: "input-topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "A topic for --reset-offsets or --delete-offsets; orders:0,1 names only some partitions. Repeatable."},
		jopt.Option{Name: "all-input-topics", Help: "In place of --input-topic: every topic that the application reads."},
		jopt.Option{Name: "list", Help: "Print the names of the streams groups."},
		jopt.Option{Name: "describe", Help: "Show a group's lag, or its --members, --state or --topology."},
		jopt.Option{Name: "all-groups", Help: "Act on every group of this type."},
		jopt.Option{Name: "delete", Help: "Delete groups that have no members, with their offsets."},
		jopt.Option{Name: "delete-offsets", Help: "Delete the offsets of one --group for its input topics."},
		jopt.Option{Name: "timeout", Arg: jopt.RequiredArg, Type: "Long", ArgName: "ms", Default: "30000",
			Help: groupTimeoutHelp},
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "state", Arg: jopt.OptionalArg,
			Help: "With --describe: show the group's state and coordinator. With --list: add each group's state; a value " +
				"(Empty, NotReady, Stable, Assigning, Reconciling, Dead) lists only those."},
		jopt.Option{Name: "members", Help: "With --describe: show the members and what is assigned to them."},
		jopt.Option{Name: "offsets", Help: "With --describe: show offsets and lag by partition. This is the default view."},
		jopt.Option{Name: "topology", Help: "With --describe: show the topology, if the broker has a description of it."},
		jopt.Option{Name: "reset-offsets",
			Help: "Move the offsets of a group that has no members. Say where with a --to-* option, --by-duration or " +
				"--shift-by, and for what with --input-topic or --all-input-topics; or use --from-file. Needs --dry-run or " +
				"--execute."},
		jopt.Option{Name: "delete-internal-topic", Arg: jopt.RequiredArg,
			Help: "With --reset-offsets --execute: also delete this internal topic. Repeatable."},
		jopt.Option{Name: "delete-all-internal-topics",
			Help: "With --delete, or with --reset-offsets --execute: also delete the application's internal topics."},
		jopt.Option{Name: "verbose", Help: "With --describe: add epochs, and the target assignments or committed offsets."},
	)...)
}

// streamsGroupsCommand is one call of kafka-streams-groups, with its client.
type streamsGroupsCommand struct{ groupsCommand }

// StreamsGroups is kafka-streams-groups. Unlike the other group tools, it exits with 1 after a broker's error.
func StreamsGroups(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := streamsGroupsParser().Parse(args)
	if err == nil {
		err = groupOptionsAvailable(set)
	}
	if err != nil {
		fmt.Fprintln(env.Stderr, err)
		return 1
	}
	if err = checkStreamsGroups(env, set, args); err == nil {
		err = runStreamsGroups(ctx, env, set)
	}
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	e := javacompat.AsException(err)
	if _, badOption := errors.AsType[*jopt.Error](err); badOption || e.Class == javacompat.IllegalArgument || e.Class == javacompat.NumberFormat {
		return (&jopt.UsageError{Message: e.Text(), Parser: set.Parser}).Print(env)
	}
	printGroupError(env, "Executing streams group command failed due to "+e.Text())
	fmt.Fprintln(env.Stderr, e.Trace())
	return 1
}

func checkStreamsGroups(env command.Env, set *jopt.OptionSet, args []string) error {
	if err := set.HelpOrVersion(env, args, streamsGroupsPurpose); err != nil {
		return err
	}
	if err := set.Require("bootstrap-server"); err != nil {
		return err
	}
	if err := checkGroupViews(set, "[all-groups], [group]"); err != nil {
		return err
	}
	usage := set.Parser.Usage
	scoped := set.Has("group") || set.Has("all-groups")
	topics := set.Has("input-topic") || set.Has("all-input-topics")
	switch {
	case set.Has("delete") && !scoped:
		return usage("Option [delete] takes one of these options: [all-groups], [group]")
	case set.Has("delete") && topics:
		return usage("Kafka Streams does not support topic-specific offset deletion from a streams group.")
	case set.Has("delete-offsets") && !(topics && set.Has("group")):
		return usage("Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]")
	case set.Has("delete-offsets") && len(set.All("group")) > 1:
		return usage("Option [delete-offsets] supports only one [group] at a time, but found: %s", javaList(set.All("group")))
	}
	if set.Has("reset-offsets") {
		switch {
		case set.Has("dry-run") && set.Has("execute"):
			return usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
		case !set.Has("dry-run") && !set.Has("execute"):
			return usage("Option [reset-offsets] takes the option: [execute] or [dry-run]")
		case !scoped:
			return usage("Option [reset-offsets] takes one of these options: [all-groups], [group]")
		}
		if err := set.Alternatives(resetWaysChecked...); err != nil {
			return err
		}
	}
	switch {
	case set.Has("delete-all-internal-topics"):
		switch {
		case !set.Has("reset-offsets") && !set.Has("delete"):
			return usage("Option [delete-all-internal-topics] takes one of these options: [delete], [reset-offsets]")
		case set.Has("reset-offsets") && !set.Has("execute"):
			return usage("Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.")
		}
	case set.Has("delete-internal-topic") && !(set.Has("reset-offsets") && set.Has("execute")):
		return usage("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.")
	}
	if (set.Has("dry-run") || set.Has("execute")) && !set.Has("reset-offsets") {
		return usage("Only Option [reset-offsets] accepts [execute] or [dry-run]")
	}
	for _, row := range [][]string{{"list", "members", "offsets", "topology"}, {"group", "all-groups", "list"}, {"input-topic", "list", "describe", "delete"}} {
		if err := set.Conflict(row[0], row[1:]...); err != nil {
			return err
		}
	}
	if set.CountOf("list", "describe", "delete", "reset-offsets", "delete-offsets") != 1 {
		return usage("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.")
	}
	return nil
}

func runStreamsGroups(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	common, err := newGroupsCommand(env, set)
	if err != nil {
		return err
	}
	defer common.Close()
	for _, way := range resetWaysChecked { // Kafka parses these values for every action
		if set.Has(way) && set.Parser.Lookup(way).Arg == jopt.RequiredArg {
			if _, err := resetValue(set, way); err != nil {
				return err
			}
		}
	}
	c := &streamsGroupsCommand{*common}
	c.read.chosen = set.All("group")
	switch {
	case set.Has("list"):
		return c.listType(ctx, "Streams", streamsStates)
	case set.Has("describe"):
		return c.describe(ctx)
	case set.Has("delete"):
		return c.delete(ctx)
	case set.Has("reset-offsets"):
		return c.reset(ctx)
	}
	return c.deleteOffsets(ctx)
}

// ids returns the groups to act on, including duplicates.
func (c *streamsGroupsCommand) ids(ctx context.Context) ([]string, error) {
	if !c.set.Has("all-groups") {
		return slices.Clone(c.set.All("group")), nil
	}
	groups, err := groupsOfType(ctx, c.Admin, "Streams", nil)
	if err != nil {
		return nil, javacompat.RuntimeException(err)
	}
	var ids []string
	for _, g := range groups {
		ids = append(ids, g.Group)
	}
	c.read.chosen = slices.Clone(ids)
	return ids, nil
}

func (c *streamsGroupsCommand) describe(ctx context.Context) error {
	ids, err := c.ids(ctx)
	if err != nil {
		return err
	}
	if c.set.Has("topology") {
		return c.describeTopologies(ctx, ids)
	}
	return describeEach(ctx, &c.groupsCommand, ids, c.describeStreams, c.printState, c.printMembers, c.printOffsets)
}

func (c *streamsGroupsCommand) printState(_ context.Context, g *client.StreamsGroup) error {
	switch g.State {
	case "Dead":
		printGroupError(c.env, "Streams group '"+g.Group+"' does not exist.")
	case "Empty":
		printGroupError(c.env, "Streams group '"+g.Group+"' has no active members.")
	}
	verbose := c.set.Has("verbose")
	printTightTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "COORDINATOR (ID)", width: 25}, {title: "ASSIGNOR", width: minColumn}, {title: "STATE", width: 25, fixed: true},
		{title: "GROUP-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "TARGET-ASSIGNMENT-EPOCH", width: 25, fixed: true, hidden: !verbose}, {title: "#MEMBERS"},
	}, [][]string{{g.Group, fmt.Sprintf("%s:%d (%d)", g.Coordinator.Host, g.Coordinator.Port, g.Coordinator.ID),
		*cmp.Or(g.AssignorName, new("")), g.State,
		strconv.Itoa(int(g.Epoch)), strconv.Itoa(int(g.AssignmentEpoch)), strconv.Itoa(len(g.Members))}})
	return nil
}

// hasTable reports whether a group's members and offsets are printed.
func hasTable(g *client.StreamsGroup) bool { return g.State != "Dead" && len(g.Members) > 0 }

func (c *streamsGroupsCommand) printMembers(_ context.Context, g *client.StreamsGroup) error {
	if !hasTable(g) {
		return nil
	}
	verbose := c.set.Has("verbose")
	topologyEpoch := int32(0)
	if g.Topology != nil {
		topologyEpoch = g.Topology.Epoch
	}
	var rows [][]string
	for _, m := range g.Members {
		protocol := "streams"
		if m.IsClassic {
			protocol = "classic"
		}
		tasks := tasksText("", m.Assignment)
		if verbose {
			tasks += tasksText("TARGET-", m.TargetAssignment)
		}
		rows = append(rows, []string{g.Group, strconv.Itoa(int(g.AssignmentEpoch)), strconv.Itoa(int(topologyEpoch)), m.MemberID, protocol,
			strconv.Itoa(int(m.MemberEpoch)), m.ProcessID, m.ClientID, tasks})
	}
	printTightTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: minColumn},
		{title: "TARGET-ASSIGNMENT-EPOCH", width: 25, fixed: true, hidden: !verbose}, {title: "TOPOLOGY-EPOCH", width: 14, fixed: true, hidden: !verbose},
		{title: "MEMBER", width: minColumn},
		{title: "MEMBER-PROTOCOL", width: 15, fixed: true, hidden: !verbose}, {title: "MEMBER-EPOCH", width: 15, fixed: true, hidden: !verbose},
		{title: "PROCESS", width: minColumn}, {title: "CLIENT-ID", width: minColumn}, {title: "ASSIGNMENTS"},
	}, rows)
	return nil
}

// tasksText formats a member's tasks for a table.
func tasksText(prefix string, a kmsg.StreamsAssignment) string {
	var text strings.Builder
	for _, kind := range []struct {
		name  string
		tasks []kmsg.TaskIDs
	}{{"ACTIVE", a.ActiveTasks}, {"STANDBY", a.StandbyTasks}, {"WARMUP", a.WarmupTasks}} {
		if len(kind.tasks) == 0 {
			continue
		}
		text.WriteString(prefix + kind.name + ": ")
		for _, t := range kind.tasks {
			numbers := make([]string, len(t.Partitions))
			for i, p := range t.Partitions {
				numbers[i] = strconv.Itoa(int(p))
			}
			fmt.Fprintf(&text, "%s:[%s]; ", t.SubtopologyID, strings.Join(numbers, ","))
		}
	}
	return text.String()
}

func (c *streamsGroupsCommand) printOffsets(ctx context.Context, g *client.StreamsGroup) error {
	partitions, err := g.Assigned()
	if err != nil {
		return err
	}
	var starts, ends map[client.TopicPartition]int64
	if partitions, err = c.existing(ctx, partitions); err == nil {
		if starts, err = c.offsetsAt(ctx, partitions, client.OffsetSpecs["earliest"]); err == nil {
			ends, err = c.offsetsAt(ctx, partitions, client.OffsetSpecs["latest"])
		}
	}
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	commits, err := c.committedTo(ctx, g, true)
	if err != nil || !hasTable(g) {
		return err
	}
	javacompat.HashMapOrder(partitions, javacompat.PartitionHash, javacompat.HashMapCapacity)
	committed := byPartition(commits)
	var rows [][]string
	for _, p := range partitions {
		current, epoch, from := missingColumn, missingColumn, starts[p]
		if commit, ok := committed[p]; ok {
			from = commit.Offset
			current = strconv.FormatInt(from, 10)
			if commit.Epoch >= 0 {
				epoch = strconv.Itoa(int(commit.Epoch))
			}
		}
		rows = append(rows, []string{g.Group, p.Topic, strconv.Itoa(int(p.Partition)), current, epoch, strconv.FormatInt(ends[p], 10), strconv.FormatInt(ends[p]-from, 10)})
	}
	verbose := c.set.Has("verbose")
	lag := groupColumn{title: "OFFSET-LAG"}
	if verbose {
		lag.width, lag.fixed = 15, true
	}
	printTightTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "TOPIC", width: minColumn}, {title: "PARTITION", width: 10, fixed: true},
		{title: "CURRENT-OFFSET", width: 15, fixed: true, hidden: !verbose}, {title: "LEADER-EPOCH", width: 15, fixed: true, hidden: !verbose},
		{title: "LOG-END-OFFSET", width: 15, fixed: true, hidden: !verbose}, lag,
	}, rows)
	return nil
}

// committedTo lists a group's committed offsets in the topics that its application reads. inner includes its repartition topics.
func (c *streamsGroupsCommand) committedTo(ctx context.Context, g *client.StreamsGroup, inner bool) ([]client.CommittedOffset, error) {
	commits, err := c.committedBy(ctx, g.Group)
	if err != nil {
		return nil, javacompat.RuntimeException(javacompat.ExecutionException(err))
	}
	return slices.DeleteFunc(commits, func(at client.CommittedOffset) bool { return !g.Reads(at.Topic, inner) }), nil
}
