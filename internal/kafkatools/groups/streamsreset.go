package groups

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var streamsResetPurpose = jopt.Purpose{
	Help: "Make a stopped Kafka Streams application start over: move its input offsets and delete its internal topics. " +
		"This cannot be undone, so try --dry-run first.\n\nOutput topics and local state stay. Before restarting, " +
		"delete the application's directory under state.dir on every instance, or its results will be wrong.",
}

func streamsResetParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "application-id", Arg: jopt.RequiredArg, ArgName: "id", Required: true,
			Help: "The application.id of the application to reset."},
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port", Default: "localhost:9092",
			Help: toolclient.ServerHelp},
		jopt.Option{Name: "input-topics", Arg: jopt.RequiredArg, ArgName: "list",
			Help: "Topics to read again, separated by commas. They move to their start, unless another option says where."},
		jopt.Option{Name: "intermediate-topics", Arg: jopt.RequiredArg, ArgName: "list",
			Help: "Deprecated. Topics that the application both writes and reads, separated by commas. They move to their end."},
		jopt.Option{Name: "internal-topics", Arg: jopt.RequiredArg, ArgName: "list",
			Help: "Delete only these internal topics, separated by commas. By default, all that --dry-run lists."},
		jopt.Option{Name: "to-offset", Arg: jopt.RequiredArg, Type: "Long",
			Help: "Move to this offset, or to the nearest one that the partition has."},
		jopt.Option{Name: "to-datetime", Arg: jopt.RequiredArg,
			Help: "Move to the first record at or after this time, such as 2026-01-31T08:00:00.000."},
		jopt.Option{Name: "by-duration", Arg: jopt.RequiredArg,
			Help: "Move to the first record no older than this ISO 8601 duration, such as PT1H30M."},
		jopt.Option{Name: "to-earliest", Help: "Move to the start of each partition."},
		jopt.Option{Name: "to-latest", Help: "Move to the end of each partition."},
		jopt.Option{Name: "from-file", Arg: jopt.RequiredArg,
			Help: "Move to the offsets in this file, which has lines of topic,partition,offset."},
		jopt.Option{Name: "shift-by", Arg: jopt.RequiredArg, Type: "Long", ArgName: "count",
			Help: "Move forward by this many offsets; a negative number moves back."},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: toolclient.ConfigHelp},
		jopt.Option{Name: "config-file", Arg: jopt.RequiredArg, ArgName: "file", Help: "Deprecated name of --command-config."},
		jopt.Option{Name: "force", Help: "Remove the group's remaining members instead of refusing. Stop every instance first."},
		jopt.Option{Name: "dry-run", Help: "Print the plan without moving offsets or deleting topics. --force still removes members."},
	)
}

// streamsWays are the options that say where input topics are reset to.
var streamsWays = []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file", "shift-by"}

// StreamsApplicationReset is kafka-streams-application-reset.
func StreamsApplicationReset(env command.Env, args []string) int {
	ctx := context.Background()
	parser := streamsResetParser()
	set, err := parser.Parse(args)
	if err != nil {
		return parser.Usage("%s", err).(*jopt.UsageError).Print(env)
	}
	if err := set.HelpOrVersion(env, args, streamsResetPurpose); err != nil {
		return jopt.ExitUncaught(env, err)
	}
	code, err := streamsReset(ctx, env, set)
	if usage, ok := errors.AsType[*jopt.UsageError](err); ok {
		return usage.Print(env)
	}
	if err != nil {
		e := javacompat.AsException(err)
		fmt.Fprintf(env.Stderr, "ERROR: %s\n%s\n", e, e.Trace())
		return 1
	}
	return code
}

// streamsResetCommand is one call of the tool, with its client.
type streamsResetCommand struct {
	groupsCommand
	id     string // the application id, which is also the group id
	topics []string
	dry    bool
}

func streamsReset(ctx context.Context, env command.Env, set *jopt.OptionSet) (int, error) {
	if err := set.Alternatives(streamsWays...); err != nil {
		return 1, err
	}
	if err := set.Conflict("command-config", "config-file"); err != nil {
		return 1, err
	}
	file := "command-config"
	if set.Has("config-file") {
		fmt.Fprintln(env.Stdout, "Option --config-file has been deprecated and will be removed in a future version. Use --command-config instead.")
		file = "config-file"
	}
	props, err := toolclient.PropertiesFromFlag(set, file)
	if err != nil {
		return 1, err
	}
	if props["bootstrap.servers"], _, err = set.Text("bootstrap-server"); err != nil {
		return 1, err
	}
	id, _, err := set.Text("application-id")
	if err != nil {
		return 1, err
	}
	admin, err := client.NewAdmin(toolclient.AdminLog(env), props, "adminclient-1")
	if err != nil {
		return 1, err
	}
	defer admin.Close()
	c := &streamsResetCommand{*commandWith(admin, env, set), id, nil, set.Has("dry-run")}
	if err := c.refuseMembers(ctx); err != nil {
		return 1, err
	}
	if c.dry {
		fmt.Fprintln(env.Stdout, "----Dry run displays the actions which will be performed when running Streams Reset Tool----")
	}
	meta, err := admin.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return 1, javacompat.ExecutionException(err)
	}
	for _, t := range meta.Topics {
		c.topics = append(c.topics, *t.Topic)
	}
	javacompat.HashMapOrder(c.topics, javacompat.HashCode, javacompat.HashMapCapacity)
	code, err := c.resetTopics(ctx)
	if err != nil {
		return 1, err
	}
	return code, c.deleteInternal(ctx)
}

// refuseMembers refuses to reset a running application. With --force it removes the members instead.
func (c *streamsResetCommand) refuseMembers(ctx context.Context) error {
	g, err := c.DescribeConsumerGroup(ctx, c.id)
	if err != nil {
		if errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, client.ErrArgument) {
			return nil
		}
		return javacompat.ExecutionException(err)
	}
	if len(g.Members) == 0 {
		return nil
	}
	if !c.set.Has("force") {
		var members []string
		for _, m := range g.Members {
			members = append(members, m.ID)
		}
		return javacompat.Throw("java.lang.IllegalStateException", fmt.Sprintf("Consumer group '%s' is still active and has following members: [%s]. Make sure to stop all running application instances before running the reset tool."+
			" You can use option '--force' to remove active members from the group.", c.id, strings.Join(members, ", ")))
	}
	fmt.Fprintf(c.env.Stdout, "Force deleting all active members in the group: %s\n", c.id)
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = c.id
	for _, m := range g.Members {
		one := kmsg.NewLeaveGroupRequestMember()
		one.MemberID, one.InstanceID = m.ID, m.Instance
		req.Members = append(req.Members, one)
	}
	resp, err := client.Call[*kmsg.LeaveGroupResponse](ctx, c.Admin, "leaveGroup", req)
	if err != nil {
		return err
	}
	return client.BrokerError(resp.ErrorCode, nil)
}

// listed are the topics that an option names.
func (c *streamsResetCommand) listed(option string) ([]string, error) {
	var all []string
	for _, text := range c.set.All(option) {
		for topic := range strings.SplitSeq(text, ",") {
			all = append(all, strings.TrimSpace(topic))
		}
	}
	return all, nil
}

// javaList is a list as Java prints it.
func javaList(words []string) string { return "[" + strings.Join(words, ", ") + "]" }

// resetTopics resets the offsets of the application's group. The exit code is 1 if a topic does not exist.
func (c *streamsResetCommand) resetTopics(ctx context.Context) (code int, err error) {
	out := c.env.Stdout
	input, err := c.listed("input-topics")
	if err != nil {
		return 1, err
	}
	between, err := c.listed("intermediate-topics")
	if err != nil {
		return 1, err
	}
	if len(input)+len(between) == 0 {
		fmt.Fprintln(out, "No input or intermediate topics specified. Skipping seek.")
		return 0, nil
	}
	there := func(kind string, topics []string) (found, missing []string) {
		if len(topics) > 0 {
			fmt.Fprintf(out, "Reset-offsets for %s topics %s\n", kind, javaList(topics))
		}
		for _, t := range topics {
			if slices.Contains(c.topics, t) {
				found = append(found, t)
			} else {
				missing = append(missing, t)
			}
		}
		return found, missing
	}
	foundInput, missingInput := there("input", input)
	foundBetween, missingBetween := there("intermediate", between)
	for _, m := range []struct {
		kind   string
		topics []string
	}{{"input", missingInput}, {"intermediate", missingBetween}} {
		if len(m.topics) == 0 {
			continue
		}
		code = 1
		fmt.Fprintf(out, "Following %s topics are not found, skipping them\n", m.kind)
		for _, t := range m.topics {
			fmt.Fprintf(out, "Topic: %s\n", t)
		}
	}
	if len(foundInput)+len(foundBetween) == 0 {
		return code, nil
	}
	var rows []client.PartitionOffset
	if len(foundBetween) > 0 {
		fmt.Fprintf(out, "Following intermediate topics offsets will be reset to end (for consumer group %s)\n", c.id)
		for _, t := range foundBetween {
			fmt.Fprintf(out, "Topic: %s\n", t)
		}
		partitions, err := c.partitionsIn(ctx, foundBetween)
		if err == nil {
			rows, err = c.planner(ctx).Plan(manage.Reset{Kind: manage.ResetToLatest}, partitions, nil)
		}
		if err != nil {
			return 1, err
		}
	}
	if len(foundInput) > 0 {
		fmt.Fprintf(out, "Following input topics offsets will be reset to (for consumer group %s)\n", c.id)
		partitions, err := c.partitionsIn(ctx, foundInput)
		if err != nil {
			return 1, err
		}
		moved, err := c.inputRows(ctx, partitions)
		if err != nil {
			return 1, err
		}
		for _, r := range moved {
			fmt.Fprintf(out, "Topic: %s Partition: %d Offset: %d\n", r.Topic, r.Partition, r.Offset)
		}
		rows = append(rows, moved...)
	}
	if !c.dry {
		if err := c.CommitGroupOffsets(ctx, c.id, rows); err != nil {
			fmt.Fprintln(c.env.Stderr, "ERROR: Resetting offsets failed.")
			return 1, err
		}
	}
	fmt.Fprintln(out, "Done.")
	return code, nil
}

func (c *streamsResetCommand) partitionsIn(ctx context.Context, topics []string) ([]client.TopicPartition, error) {
	meta, err := c.Metadata(ctx, "describeTopics", topics)
	if err != nil {
		return nil, err
	}
	var all []client.TopicPartition
	for _, t := range meta.Topics {
		if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
			return nil, e
		}
		for _, p := range t.Partitions {
			all = append(all, client.TopicPartition{Topic: *t.Topic, Partition: p.Partition})
		}
	}
	slices.SortFunc(all, client.ComparePartitions)
	return all, nil
}

// planner returns a planner with the warnings and exceptions of this tool.
func (c *streamsResetCommand) planner(ctx context.Context) manage.ResetPlanner {
	return manage.ResetPlanner{
		ListOffsets: func(partitions []client.TopicPartition, timestamp int64) (map[client.TopicPartition]int64, error) {
			offsets, err := c.ListOffsets(ctx, partitions, timestamp)
			if err != nil {
				return nil, javacompat.ExecutionException(err)
			}
			return offsets, nil
		},
		NoRecord: func(p client.TopicPartition) {
			fmt.Fprintf(c.env.Stdout, "Partition %d from topic %s is empty, without a committed record. "+
				"Falling back to latest known offset.\n", p.Partition, p.Topic)
		},
		Clamped: func(wanted client.PartitionOffset, nearest int64) {
			fmt.Fprintf(c.env.Stdout, "New offset (%d) is %s offset. Value will be set to %d\n",
				wanted.Offset, sideOfLog(wanted.Offset, nearest), nearest)
		},
	}
}

// inputRows plans the reset that the options name; without one it goes to the earliest offsets.
func (c *streamsResetCommand) inputRows(ctx context.Context, partitions []client.TopicPartition) ([]client.PartitionOffset, error) {
	switch {
	case c.set.Has("to-offset"):
		n, _, err := c.set.Number("to-offset")
		if err != nil {
			return nil, err
		}
		return c.planner(ctx).Plan(manage.Reset{Kind: manage.ResetToOffset, Value: n}, partitions, nil)
	case c.set.Has("shift-by"):
		n, _, err := c.set.Number("shift-by")
		if err != nil {
			return nil, err
		}
		positions, err := c.positions(ctx, partitions)
		if err != nil {
			return nil, err
		}
		return c.planner(ctx).Plan(manage.Reset{Kind: manage.ResetShift, Value: n}, partitions, positions)
	case c.set.Has("from-file"):
		path, _, err := c.set.Text("from-file")
		if err != nil {
			return nil, err
		}
		plan, err := readStreamsPlan(path)
		if err != nil {
			return nil, err
		}
		var rows []client.PartitionOffset
		for _, p := range partitions {
			if offset, ok := plan[p]; ok {
				rows = append(rows, client.PartitionOffset{TopicPartition: p, Offset: offset})
			}
		}
		return c.planner(ctx).Clamp(rows)
	}
	reset, ok, err := resetByTime(c.set, c.started)
	if err != nil {
		return nil, err
	}
	if !ok {
		reset = manage.Reset{Kind: manage.ResetToEarliest}
	}
	return c.planner(ctx).Plan(reset, partitions, nil)
}

// positions are where the application's consumer would begin: at its committed offsets, and at the end of the other partitions.
func (c *streamsResetCommand) positions(ctx context.Context, partitions []client.TopicPartition) ([]client.CommittedOffset, error) {
	ends, err := c.planner(ctx).Plan(manage.Reset{Kind: manage.ResetToLatest}, partitions, nil)
	if err != nil {
		return nil, err
	}
	positions, err := c.CommittedOffsets(ctx, c.id)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	for _, end := range ends {
		if !slices.ContainsFunc(positions, func(p client.CommittedOffset) bool { return p.TopicPartition == end.TopicPartition }) {
			positions = append(positions, client.CommittedOffset{TopicPartition: end.TopicPartition, Offset: end.Offset})
		}
	}
	return positions, nil
}

// readStreamsPlan reads lines of TOPIC,PARTITION,OFFSET.
func readStreamsPlan(path string) (map[client.TopicPartition]int64, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, javacompat.FileError(path, err)
	}
	plan := map[client.TopicPartition]int64{}
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n") {
		line, source := strings.TrimSpace(line), fmt.Sprintf("%s; line: %d", path, i+1)
		if line == "" {
			continue
		}
		words := strings.Split(line, ",")
		if len(words) != 3 {
			return nil, javacompat.Throw(javacompat.IllegalArgument, "Invalid line in "+path+", expected topic,partition,offset: "+line).At(source)
		}
		partition, err := strconv.ParseInt(strings.TrimSpace(words[1]), 10, 32)
		if err != nil {
			return nil, javacompat.Throw(javacompat.NumberFormat, fmt.Sprintf("For input string: \"%s\"", words[1])).At(source)
		}
		offset, err := javacompat.ParseInt(strings.TrimSpace(words[2]), 64)
		if err != nil {
			return nil, javacompat.AsException(err).At(source)
		}
		plan[client.TopicPartition{Topic: strings.TrimSpace(words[0]), Partition: int32(partition)}] = offset
	}
	return plan, nil
}

// internalTopic describes the suffixes of the internal topics of Kafka Streams.
var internalTopic = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`-changelog$|-repartition$|-subscription-registration-topic$|-subscription-response-topic$|.-KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic$`)
})

// isInternalTopic reports whether a name is that of an internal topic of the application.
func isInternalTopic(application, topic string) bool {
	return strings.HasPrefix(topic, application+"-") && internalTopic().MatchString(topic)
}

// deleteInternal deletes the application's own topics, or those of them that the user names.
func (c *streamsResetCommand) deleteInternal(ctx context.Context) error {
	inferred := slices.DeleteFunc(slices.Clone(c.topics), func(t string) bool { return !isInternalTopic(c.id, t) })
	topics, kind := inferred, "inferred"
	if c.set.Has("internal-topics") {
		var err error
		if topics, err = c.listed("internal-topics"); err != nil {
			return err
		}
		kind = "specified"
		for _, t := range topics {
			if !slices.Contains(inferred, t) {
				return javacompat.Throw(javacompat.IllegalArgument, "Invalid topic specified in the --internal-topics option. Ensure that the topics specified are all internal topics. "+
					"Do a dry run without the --internal-topics option to see the list of all internal topics that can be deleted.")
			}
		}
	}
	fmt.Fprintf(c.env.Stdout, "Deleting %s internal topics %s\n", kind, javaList(topics))
	if !c.dry && len(topics) > 0 {
		failed, err := c.DeleteTopics(ctx, topics)
		if err != nil {
			return err
		}
		for _, t := range failed {
			fmt.Fprintf(c.env.Stderr, "ERROR: deleting topic %s\n%s\n", t.Topic, javacompat.AsException(t.Err).Trace())
		}
		if len(failed) > 0 {
			return javacompat.Throw("java.lang.RuntimeException", "Encountered an error deleting one or more topics")
		}
	}
	fmt.Fprintln(c.env.Stdout, "Done.")
	return nil
}
