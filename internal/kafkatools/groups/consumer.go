package groups

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var consumerGroupsPurpose = jopt.Purpose{
	Help:        "Inspect and delete consumer groups, and move their offsets.",
	NoArguments: "This tool helps to list, describe, delete and manage the offsets of consumer groups.",
}

const noExecuteWarning = "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will require either --dry-run or --execute to be specified. " +
	"You should add the --dry-run option explicitly if you are scripting this command and want to keep the current default behavior without prompting."

const groupTimeoutHelp = "Milliseconds to wait for each answer from the cluster, retries included."

// missingColumn is printed for a missing value.
const missingColumn = "-"

// groupActions are the options of which there must be exactly one.
var groupActions = []string{"list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"}

// resetWaysChecked are resetWays in the order in which Kafka's tools check them for conflicts.
var resetWaysChecked = []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"}

// resetWays are the options that say where --reset-offsets moves a group to, sorted.
var resetWays = []string{"by-duration", "from-file", "shift-by", "to-current", "to-datetime", "to-earliest", "to-latest", "to-offset"}

// resetOptions are the options of --reset-offsets: the target, and whether to execute. Not every tool has all of them.
func resetOptions(without ...string) []jopt.Option {
	return slices.DeleteFunc([]jopt.Option{
		{Name: "to-offset", Arg: jopt.RequiredArg, Type: "Long", ArgName: "offset",
			Help: "Move to this offset, or to the nearest one that the partition has."},
		{Name: "from-file", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "Move to the offsets in this CSV file, as --export writes it."},
		{Name: "to-datetime", Arg: jopt.RequiredArg, ArgName: "datetime",
			Help: "Move to the first record at or after this time, such as 2026-01-31T08:00:00.000."},
		{Name: "by-duration", Arg: jopt.RequiredArg, ArgName: "duration",
			Help: "Move to the first record no older than this ISO 8601 duration, such as PT1H30M."},
		{Name: "to-earliest", Help: "Move to the start of each partition."},
		{Name: "to-latest", Help: "Move to the end of each partition."},
		{Name: "to-current", Help: "Keep the group's current offsets; useful with --export."},
		{Name: "shift-by", Arg: jopt.RequiredArg, Type: "Long", ArgName: "count",
			Help: "Move forward by this many offsets; a negative number moves back."},
		{Name: "dry-run", Help: "With --reset-offsets: print the new offsets without committing them."},
		{Name: "execute", Help: "With --reset-offsets: commit the new offsets."},
		{Name: "export", Help: "With --reset-offsets: print the new offsets as CSV, for --from-file."},
	}, func(o jopt.Option) bool { return slices.Contains(without, o.Name) })
}

func consumerGroupsParser() *jopt.Parser {
	return jopt.New(append(resetOptions(),
		toolclient.ServerOption("Required, except with --validate-regex."),
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "group id", Help: "The group to act on. Repeatable."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "A topic for --reset-offsets or --delete-offsets; orders:0,1 names only some partitions. Repeatable."},
		jopt.Option{Name: "all-topics", Help: "With --reset-offsets: every topic for which the group has offsets."},
		jopt.Option{Name: "list", Help: "Print the names of the consumer groups."},
		jopt.Option{Name: "describe", Help: "Show a group's offsets and lag, or its --members or --state."},
		jopt.Option{Name: "all-groups", Help: "Act on every group of this type."},
		jopt.Option{Name: "delete", Help: "Delete groups that have no members, with their offsets."},
		jopt.Option{Name: "timeout", Arg: jopt.RequiredArg, Type: "Long", ArgName: "ms", Default: "30000",
			Help: groupTimeoutHelp},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: toolclient.ConfigHelp},
		jopt.Option{Name: "reset-offsets",
			Help: "Move the offsets of a group that has no members. Say where with a --to-* option, --by-duration or " +
				"--shift-by, and for what with --topic or --all-topics; or use --from-file. Nothing changes without " +
				"--execute."},
		jopt.Option{Name: "delete-offsets", Help: "Delete the offsets of one --group for --topic."},
		jopt.Option{Name: "members", Help: "With --describe: show the members and what is assigned to them."},
		jopt.Option{Name: "verbose", Help: "With --describe: add columns, such as epochs and assignments."},
		jopt.Option{Name: "offsets", Help: "With --describe: show offsets and lag by partition. This is the default view."},
		jopt.Option{Name: "state", Arg: jopt.OptionalArg,
			Help: "With --describe: show the group's state and coordinator. With --list: add each group's state; a value such " +
				"as stable,empty lists only those."},
		jopt.Option{Name: "type", Arg: jopt.OptionalArg,
			Help: "With --list: add each group's type; the value classic or consumer lists only those."},
		jopt.Option{Name: "validate-regex", Arg: jopt.RequiredArg, ArgName: "regex",
			Help: "Check whether brokers would accept this subscription pattern (RE2 syntax). Needs no broker."},
	)...)
}

// groupsCommand is one call of kafka-consumer-groups or of one of its siblings, with its client.
type groupsCommand struct {
	*client.Admin
	env command.Env
	set *jopt.OptionSet

	started time.Time // --by-duration counts back from it
	read    *readings
	plan    *planFile // nil until --from-file is read
}

// ConsumerGroups is kafka-consumer-groups. Once its command line is accepted, it always exits with 0.
func ConsumerGroups(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseConsumerGroups(env, args)
	if err != nil {
		return jopt.ExitUncaught(env, err)
	}
	err = runConsumerGroups(ctx, env, set)
	if err == nil {
		return 0
	}
	if usage, ok := errors.AsType[*jopt.UsageError](err); ok {
		return usage.Print(env)
	}
	e := javacompat.AsException(err)
	if e.Class == javacompat.IllegalArgument || e.Class == javacompat.NumberFormat {
		return (&jopt.UsageError{Message: e.Text(), Parser: set.Parser}).Print(env)
	}
	printGroupError(env, "Executing consumer group command failed due to "+e.Text())
	fmt.Fprintln(env.Stderr, e.Trace())
	return 0
}

func printGroupError(env command.Env, message string) {
	fmt.Fprintf(env.Stdout, "\nError: %s\n", message)
}

// parseGroupTool is ParseCommand with the check that Kafka's parser makes before it answers --version.
func parseGroupTool(env command.Env, args []string, parser *jopt.Parser, purpose jopt.Purpose) (*jopt.OptionSet, error) {
	set, err := parser.Parse(args)
	if err != nil {
		return nil, err
	}
	if err := groupOptionsAvailable(set); err != nil {
		return nil, err
	}
	return set, set.HelpOrVersion(env, args, purpose)
}

func parseConsumerGroups(env command.Env, args []string) (*jopt.OptionSet, error) {
	set, err := parseGroupTool(env, args, consumerGroupsParser(), consumerGroupsPurpose)
	if err != nil {
		return nil, err
	}
	if err := checkConsumerGroups(env, set); err != nil {
		return nil, err
	}
	if set.CountOf(groupActions...) != 1 {
		return nil, set.Parser.Usage("Command must include exactly one action: --%s", strings.Join(groupActions, ", --"))
	}
	return set, nil
}

// groupOptionsAvailable refuses options that are valid only with certain actions.
func groupOptionsAvailable(set *jopt.OptionSet) error {
	var stray []string
	for _, row := range [][]string{{"members", "describe"}, {"offsets", "describe"}, {"state", "describe", "list"}, {"topology", "describe"}, {"type", "list"}, {"verbose", "describe"}} {
		if set.Has(row[0]) && !slices.ContainsFunc(row[1:], set.Has) {
			stray = append(stray, row[0])
		}
	}
	if stray == nil || set.Has("help") {
		return nil
	}
	return &jopt.Error{Class: "UnavailableOptionException", Message: "Option(s) [" + strings.Join(stray, ", ") + "] are unavailable given other options on the command line"}
}

// checkGroupViews validates the options of --describe. scopes are the options that select groups, as the tool lists them.
func checkGroupViews(set *jopt.OptionSet, scopes string) error {
	if !set.Has("describe") {
		return nil
	}
	views := []string{"members", "offsets", "state"}
	if set.Parser.Lookup("topology") != nil {
		views = append(views, "topology")
	}
	switch {
	case !set.Has("group") && !set.Has("all-groups"):
		return set.Parser.Usage("Option [describe] takes one of these options: %s", scopes)
	case set.CountOf(views...) > 1:
		return set.Parser.Usage("Option [describe] takes at most one of these options: [%s]", strings.Join(views, "], ["))
	case len(set.All("state")) > 0:
		return set.Parser.Usage("Option [describe] does not take a value for [state]")
	}
	return nil
}

func checkConsumerGroups(env command.Env, set *jopt.OptionSet) error {
	usage := set.Parser.Usage
	scoped := set.Has("group") || set.Has("all-groups")
	if !set.Has("validate-regex") {
		if err := set.Require("bootstrap-server"); err != nil {
			return err
		}
	}
	if err := checkGroupViews(set, "[group], [all-groups]"); err != nil {
		return err
	}
	if set.Has("delete") {
		switch {
		case !scoped:
			return usage("Option [delete] takes one of these options: [group], [all-groups]")
		case set.Has("topic"):
			return usage("The consumer does not support topic-specific offset deletion from a consumer group.")
		}
	}
	if set.Has("delete-offsets") && (!set.Has("group") || !set.Has("topic")) {
		return usage("Option [delete-offsets] takes the following options: [group], [topic]")
	}
	if set.Has("reset-offsets") {
		switch {
		case set.Has("dry-run") && set.Has("execute"):
			return usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
		case !set.Has("dry-run") && !set.Has("execute"):
			fmt.Fprintln(env.Stderr, noExecuteWarning)
		}
		if !scoped {
			return usage("Option [reset-offsets] takes one of these options: [group], [all-groups]")
		}
		if err := set.Alternatives(resetWaysChecked...); err != nil {
			return err
		}
	}
	if err := set.Conflict("group", "all-groups", "list"); err != nil {
		return err
	}
	return set.Conflict("topic", "list", "describe")
}

func runConsumerGroups(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	if set.Has("validate-regex") {
		return validateRegex(env, set)
	}
	c, err := newGroupsCommand(env, set)
	if err != nil {
		return err
	}
	defer c.Close()
	switch {
	case set.Has("list"):
		return c.list(ctx)
	case set.Has("describe"):
		return c.describe(ctx)
	case set.Has("delete"):
		return c.delete(ctx)
	case set.Has("reset-offsets"):
		return c.reset(ctx)
	}
	return c.deleteOffsets(ctx)
}

// newGroupsCommand creates a client from the options that all group tools have. The caller closes it.
func newGroupsCommand(env command.Env, set *jopt.OptionSet) (*groupsCommand, error) {
	if path, ok, err := set.Text("command-config"); err == nil && ok {
		if _, err := toolclient.LoadProperties(path); err != nil {
			return nil, javacompat.RuntimeException(err)
		}
	}
	timeout, _, err := set.Number("timeout")
	if err != nil {
		return nil, err
	}
	admin, err := toolclient.AdminFromFlags(env, set, "adminclient-1")
	if err != nil {
		return nil, err
	}
	admin.APITimeout = time.Duration(int32(timeout)) * time.Millisecond
	return commandWith(admin, env, set), nil
}

func commandWith(admin *client.Admin, env command.Env, set *jopt.OptionSet) *groupsCommand {
	return &groupsCommand{Admin: admin, env: env, set: set, started: time.Now(), read: newReadings()}
}

// validateRegex checks a pattern as the broker's RE2 does. Its messages are the same as Go's.
func validateRegex(env command.Env, set *jopt.OptionSet) error {
	pattern, _, err := set.Text("validate-regex")
	if err != nil {
		return err
	}
	_, err = regexp.Compile(pattern)
	if complaint, ok := errors.AsType[*syntax.Error](err); ok {
		text := complaint.Code.String()
		if complaint.Code != syntax.ErrMissingParen && complaint.Code != syntax.ErrMissingBracket {
			text += ": `" + complaint.Expr + "`"
		}
		fmt.Fprintf(env.Stdout, "The regular expression `%s` is invalid: %s.\n", pattern, text)
		return nil
	}
	fmt.Fprintf(env.Stdout, "The regular expression `%s` is valid.\n", pattern)
	return nil
}

// The protocol's names for the types and states of consumer groups.
var (
	groupTypes     = []string{"Classic", "Consumer"}
	consumerStates = []string{"PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"}
)

// allConsumerGroups lists the consumer groups of some types and states. An empty filter selects all.
func allConsumerGroups(ctx context.Context, a *client.Admin, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.TypesFilter = types
	if types == nil {
		req.TypesFilter = groupTypes
	}
	req.StatesFilter = states
	groups, err := requestGroups(ctx, a, req)
	if err != nil {
		return nil, javacompat.Throw("java.lang.RuntimeException", javacompat.ExecutionException(err).Error()).CausedBy(javacompat.ExecutionException(err))
	}
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.ProtocolType != "" && g.ProtocolType != "consumer" }), nil
}

// requestGroups asks all brokers for their groups, and returns them in Java's order.
func requestGroups(ctx context.Context, a *client.Admin, req *kmsg.ListGroupsRequest) ([]kmsg.ListGroupsResponseGroup, error) {
	groups, err := a.ListGroups(ctx, req)
	if err != nil && !a.HasConnected() {
		cause := client.AuthErrorOrTimeout(err, "findAllBrokers")
		return nil, javacompat.Throw(javacompat.KafkaException, "Failed to find brokers to send ListGroups").CausedBy(cause)
	}
	hash := func(g kmsg.ListGroupsResponseGroup) uint32 { return javacompat.HashCode(g.Group) }
	javacompat.HashMapOrder(groups, hash, javacompat.HashMapCapacity)
	return groups, err
}

// words reads --state or --type, in the protocol's spelling. It returns nil if there are no values.
func (c *groupsCommand) words(option, complaint string, valid []string) ([]string, error) {
	text, ok, err := c.set.Text(option)
	list := strings.TrimRight(text, ",") // String.split drops trailing empty items
	if err != nil || !ok || list == "" {
		return nil, err
	}
	var words []string
	for word := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(valid, func(v string) bool { return strings.EqualFold(v, strings.TrimSpace(word)) })
		if i < 0 {
			return nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Invalid %s list '%s'. Valid %s are: %s", complaint, text, option+"s", strings.Join(valid, ", ")))
		}
		words = append(words, valid[i])
	}
	return words, nil
}

func (c *groupsCommand) list(ctx context.Context) error {
	withType, withState := c.set.Has("type"), c.set.Has("state")
	types, err := c.words("type", "types", groupTypes)
	if err != nil {
		return err
	}
	states, err := c.words("state", "state", consumerStates)
	if err != nil {
		return err
	}
	groups, err := allConsumerGroups(ctx, c.Admin, types, states)
	if err != nil {
		return err
	}
	if !withType && !withState {
		for _, g := range groups {
			fmt.Fprintln(c.env.Stdout, g.Group)
		}
		return nil
	}
	width := 15
	for _, g := range groups {
		width = max(width, len(g.Group))
	}
	row := func(group, typ, state string) {
		fmt.Fprintf(c.env.Stdout, "%-*s", width+10, group)
		if withType {
			fmt.Fprintf(c.env.Stdout, " %-20s", typ)
		}
		if withState {
			fmt.Fprintf(c.env.Stdout, " %-20s", state)
		}
		fmt.Fprintln(c.env.Stdout)
	}
	row("GROUP", "TYPE", "STATE")
	for _, g := range groups {
		row(g.Group, g.GroupType, g.GroupState)
	}
	return nil
}

// groupIDs are the groups to act on, each once.
func (c *groupsCommand) groupIDs(ctx context.Context) ([]string, error) {
	var ids []string
	if c.set.Has("all-groups") {
		groups, err := allConsumerGroups(ctx, c.Admin, nil, nil)
		for _, g := range groups {
			ids = append(ids, g.Group)
		}
		return ids, err
	}
	for _, id := range c.set.All("group") {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func (c *groupsCommand) delete(ctx context.Context) error {
	ids, err := c.groupIDs(ctx)
	if err != nil {
		return err
	}
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity)
	failed := map[string]*javacompat.Exception{}
	deleted, err := deleteGroups(ctx, c.Admin, "deleteConsumerGroups", ids, failed)
	if err == nil {
		c.tellDeleted("consumer", "", ids, deleted, failed)
	}
	return err
}

// deleteGroups deletes the groups that are not in failed yet, and adds to failed those that brokers refuse. It returns the rest.
func deleteGroups(
	ctx context.Context, a *client.Admin, name string, ids []string, failed map[string]*javacompat.Exception,
) ([]string, error) {
	hasFailed := func(id string) bool { return failed[id] != nil }
	wanted := slices.DeleteFunc(slices.Clone(ids), hasFailed)
	if len(wanted) == 0 {
		return nil, nil
	}
	refused, err := a.DeleteGroups(ctx, name, wanted)
	if err != nil {
		return nil, javacompat.RuntimeException(err)
	}
	for id, err := range refused {
		failed[id] = javacompat.AsException(err)
	}
	return slices.DeleteFunc(wanted, hasFailed), nil
}

// tellDeleted prints the result for each group. kind is the tool's name for its groups, and end is the punctuation of its sentences.
func (c *groupsCommand) tellDeleted(kind, end string, ids, deleted []string, failed map[string]*javacompat.Exception) {
	out := c.env.Stdout
	if len(failed) == 0 {
		fmt.Fprintf(out, "Deletion of requested %s groups ('%s') was successful.\n", kind, strings.Join(deleted, "', '"))
		return
	}
	printGroupError(c.env, "Deletion of some "+kind+" groups failed:")
	for _, id := range ids {
		if e := failed[id]; e != nil {
			fmt.Fprintf(out, "* Group '%s' could not be deleted due to: %s\n", id, e)
		}
	}
	if len(deleted) > 0 {
		fmt.Fprintf(out, "\nThese %s groups were deleted successfully: '%s'%s\n", kind, strings.Join(deleted, "', '"), end)
	}
}
