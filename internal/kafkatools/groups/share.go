package groups

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var shareGroupsPurpose = jopt.Purpose{
	Help:        "Inspect and delete share groups, and move their offsets.",
	NoArguments: "This tool helps to list, describe, delete and manage the offsets of share groups.",
}

var shareStates = []string{"Empty", "Stable", "Dead"}

func shareGroupsParser() *jopt.Parser {
	return jopt.New(append(resetOptions("by-duration", "shift-by"),
		toolclient.ServerOption("Required."),
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "group id", Help: "The share group to act on."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "A topic for --reset-offsets or --delete-offsets. For a reset, orders:0,1 names only some partitions. " +
				"Repeatable."},
		jopt.Option{Name: "all-topics", Help: "With --reset-offsets: every topic for which the group has offsets."},
		jopt.Option{Name: "list", Help: "Print the names of the share groups."},
		jopt.Option{Name: "describe", Help: "Show a group's start offsets and lag, or its --members or --state."},
		jopt.Option{Name: "all-groups", Help: "Act on every group of this type."},
		jopt.Option{Name: "delete", Help: "Delete groups that have no members."},
		jopt.Option{Name: "timeout", Arg: jopt.RequiredArg, Type: "Long", ArgName: "ms", Default: "30000",
			Help: groupTimeoutHelp},
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "reset-offsets",
			Help: "Move the start offsets of one group that has no members. Say where with a --to-* option, and for what with " +
				"--topic or --all-topics; or use --from-file. Needs --dry-run or --execute."},
		jopt.Option{Name: "delete-offsets", Help: "Delete the offsets of one --group for --topic."},
		jopt.Option{Name: "members", Help: "With --describe: show the members and what is assigned to them."},
		jopt.Option{Name: "verbose", Help: "With --describe: add the epochs."},
		jopt.Option{Name: "offsets", Help: "With --describe: show offsets and lag by partition. This is the default view."},
		jopt.Option{Name: "state", Arg: jopt.OptionalArg,
			Help: "With --describe: show the group's state and coordinator. With --list: add each group's state; a value " +
				"(Empty, Stable, Dead) lists only those."},
	)...)
}

// shareGroupsCommand is one call of kafka-share-groups, with its client.
type shareGroupsCommand struct{ groupsCommand }

// ShareGroups is kafka-share-groups. Like kafka-consumer-groups, it exits with 0 after a broker's error.
func ShareGroups(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseShareGroups(env, args)
	if err != nil {
		return jopt.ExitUncaught(env, err)
	}
	err = runShareGroups(ctx, env, set)
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	e := javacompat.AsException(err)
	if e.Class == javacompat.IllegalArgument || e.Class == javacompat.NumberFormat {
		return (&jopt.UsageError{Message: e.Text(), Parser: set.Parser}).Print(env)
	}
	printGroupError(env, "Executing share group command failed due to "+e.Text())
	fmt.Fprintln(env.Stderr, e.Trace())
	return 0
}

func parseShareGroups(env command.Env, args []string) (*jopt.OptionSet, error) {
	set, err := parseGroupTool(env, args, shareGroupsParser(), shareGroupsPurpose)
	if err != nil {
		return nil, err
	}
	usage := set.Parser.Usage
	if set.CountOf("list", "describe", "delete", "reset-offsets", "delete-offsets") != 1 {
		return nil, usage("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets.")
	}
	if err := set.Require("bootstrap-server"); err != nil {
		return nil, err
	}
	scoped := set.Has("group") || set.Has("all-groups")
	if err := checkGroupViews(set, "[all-groups], [group]"); err != nil {
		return nil, err
	}
	switch {
	case set.Has("delete") && !scoped:
		return nil, usage("Option [delete] takes the options [group] or [all-groups].")
	case set.Has("delete") && set.Has("topic"): // Kafka 4.4 also refuses --all-topics, but an earlier Quire release ignored it
		return nil, usage("Option [delete] does not take the options [topic] or [all-topics].")
	case set.Has("delete-offsets") && (!set.Has("group") || !set.Has("topic")):
		return nil, usage("Option [delete-offsets] takes the following options: [group], [topic]")
	}
	if set.Has("reset-offsets") {
		switch {
		case set.Has("dry-run") && set.Has("execute"):
			return nil, usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
		case !set.Has("dry-run") && !set.Has("execute"):
			return nil, usage("Option [reset-offsets] takes the option: [execute] or [dry-run]")
		case !set.Has("group"):
			return nil, usage("Option [reset-offsets] takes the following options: [group]")
		case set.CountOf("all-topics", "from-file", "topic") == 0:
			return nil, usage("Option [reset-offsets] takes one of these options: [all-topics], [from-file], [topic]")
		}
		if err := set.Conflict("from-file", "topic", "all-topics"); err != nil { // --all-topics overrides --topic, as before Kafka 4.4
			return nil, err
		}
		ways := []string{"to-offset", "to-datetime", "to-earliest", "to-latest", "to-current", "from-file"}
		if set.CountOf(ways...) == 0 {
			return nil, usage("Option [reset-offsets] takes one of these options: [from-file], [to-current], [to-datetime], [to-earliest], [to-latest], [to-offset]")
		}
		if err := set.Alternatives(ways...); err != nil {
			return nil, err
		}
	}
	if err := set.Conflict("group", "all-groups", "list"); err != nil {
		return nil, err
	}
	return set, set.Conflict("topic", "list", "describe", "delete")
}

func runShareGroups(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	common, err := newGroupsCommand(env, set)
	if err != nil {
		return err
	}
	defer common.Close()
	c := &shareGroupsCommand{*common}
	switch {
	case set.Has("list"):
		return c.listType(ctx, "Share", shareStates)
	case set.Has("describe"):
		return c.describe(ctx)
	case set.Has("delete"):
		return c.delete(ctx)
	case set.Has("reset-offsets"):
		return c.reset(ctx)
	}
	return c.deleteOffsets(ctx)
}

// groupsOfType lists the groups of a type in some states. Without states it lists all.
func groupsOfType(ctx context.Context, a *client.Admin, typ string, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.TypesFilter, req.StatesFilter = []string{typ}, states
	groups, err := requestGroups(ctx, a, req)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.GroupType != typ }), nil
}

// statesOfType returns the state of each group of a type.
func statesOfType(ctx context.Context, a *client.Admin, typ string) (map[string]string, error) {
	groups, err := groupsOfType(ctx, a, typ, nil)
	states := make(map[string]string, len(groups))
	for _, g := range groups {
		states[g.Group] = g.GroupState
	}
	return states, err
}

// listType prints the groups of a type. Only that type's states are valid in --state.
func (c *groupsCommand) listType(ctx context.Context, typ string, valid []string) error {
	states, err := c.words("state", "state", valid)
	if err != nil {
		return err
	}
	groups, err := groupsOfType(ctx, c.Admin, typ, states)
	if err != nil {
		if !c.set.Has("state") {
			err = javacompat.RuntimeException(err)
		}
		return err
	}
	if !c.set.Has("state") {
		for _, g := range groups {
			fmt.Fprintln(c.env.Stdout, g.Group)
		}
		return nil
	}
	width := minColumn
	for _, g := range groups {
		width = max(width, len(g.Group))
	}
	fmt.Fprintf(c.env.Stdout, "%-*s %s\n", width, "GROUP", "STATE")
	for _, g := range groups {
		fmt.Fprintf(c.env.Stdout, "%-*s %s\n", width, g.Group, g.GroupState)
	}
	return nil
}

// ids are the groups to act on, each once.
func (c *shareGroupsCommand) ids(ctx context.Context) ([]string, error) {
	if !c.set.Has("all-groups") {
		return c.groupIDs(ctx)
	}
	groups, err := groupsOfType(ctx, c.Admin, "Share", nil)
	var ids []string
	for _, g := range groups {
		ids = append(ids, g.Group)
	}
	return ids, err
}

func (c *shareGroupsCommand) describe(ctx context.Context) error {
	ids, err := c.ids(ctx)
	if err != nil {
		return err
	}
	c.read.chosen = ids
	described := c.DescribeShareGroups(ctx, ids)
	ask := func(_ context.Context, id string) (*client.Group, error) {
		return described.Of(id)
	}
	return describeEach(ctx, &c.groupsCommand, ids, ask, c.printState, c.printMembers, c.printOffsets)
}

// describeEach prints one group at a time, so the output of earlier groups stays if a later one fails.
func describeEach[G any](
	ctx context.Context, c *groupsCommand, ids []string,
	ask func(context.Context, string) (G, error), state, members, offsets func(context.Context, G) error,
) error {
	view := offsets
	switch {
	case c.set.Has("state"):
		view = state
	case c.set.Has("members"):
		view = members
	}
	for _, id := range ids {
		g, err := ask(ctx, id)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		if err := view(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

// noMembers prints a notice if a group is empty or dead. It reports whether there is still a table to print.
func (c *shareGroupsCommand) noMembers(g *client.Group) bool {
	switch {
	case g.State == "Dead":
		fmt.Fprintf(c.env.Stderr, "\nShare group '%s' does not exist.\n", g.ID)
		return false
	case len(g.Members) == 0:
		fmt.Fprintf(c.env.Stderr, "\nShare group '%s' has no active members.\n", g.ID)
	}
	return true
}

func (c *shareGroupsCommand) printState(ctx context.Context, g *client.Group) error {
	coordinator, err := c.coordinatorOf(ctx, g.ID)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	if !c.noMembers(g) {
		return nil
	}
	verbose := c.set.Has("verbose")
	printGroupTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "COORDINATOR (ID)", width: 25}, {title: "STATE", width: 15, fixed: true},
		{title: "GROUP-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "ASSIGNMENT-EPOCH", width: 17, fixed: true, hidden: !verbose}, {title: "#MEMBERS"},
	}, [][]string{{g.ID, coordinatorText(coordinator), g.State,
		strconv.Itoa(int(*g.Epoch)), strconv.Itoa(int(*g.AssignmentEpoch)), strconv.Itoa(len(g.Members))}})
	return nil
}

func (c *shareGroupsCommand) printMembers(_ context.Context, g *client.Group) error {
	if !c.noMembers(g) || len(g.Members) == 0 {
		return nil
	}
	var rows [][]string
	for _, m := range g.Members {
		rows = append(rows, []string{g.ID, m.ID, m.Host, m.ClientID,
			strconv.Itoa(len(m.Assigned)), strconv.Itoa(int(*m.Epoch)), client.AssignmentText(m.Assigned)})
	}
	printGroupTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "CONSUMER-ID", width: minColumn}, {title: "HOST", width: minColumn}, {title: "CLIENT-ID", width: minColumn},
		{title: "#PARTITIONS", width: 12, fixed: true}, {title: "MEMBER-EPOCH", width: 13, fixed: true, hidden: !c.set.Has("verbose")}, {title: "ASSIGNMENT"},
	}, rows)
	return nil
}

func (c *shareGroupsCommand) printOffsets(ctx context.Context, g *client.Group) error {
	offsets, err := c.shareOffsetsOf(ctx, g.ID)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	if len(offsets) == 0 {
		fmt.Fprintf(c.env.Stdout, "\nShare group '%s' has no offset information.\n", g.ID)
		return nil
	}
	known := func(n int64) string {
		if n < 0 {
			return missingColumn
		}
		return strconv.FormatInt(n, 10)
	}
	var rows [][]string
	for _, o := range offsets {
		rows = append(rows, []string{g.ID, o.Topic, strconv.Itoa(int(o.Partition)),
			known(int64(o.Epoch)), known(o.Start), known(o.Lag)})
	}
	printGroupTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "TOPIC", width: minColumn}, {title: "PARTITION", width: 10, fixed: true},
		{title: "LEADER-EPOCH", width: 13, fixed: true, hidden: !c.set.Has("verbose")}, {title: "START-OFFSET", width: 13, fixed: true}, {title: "LAG"},
	}, rows)
	return nil
}
