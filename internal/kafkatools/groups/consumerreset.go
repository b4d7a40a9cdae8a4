package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// reset moves groups that have no members, or shows where they would go.
func (c *groupsCommand) reset(ctx context.Context) error {
	ids, err := c.groupIDs(ctx)
	if err != nil {
		return err
	}
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity)
	moved := make(map[string][]client.PartitionOffset, len(ids))
	c.read.chosen = ids
	described := c.DescribeConsumerGroups(ctx, ids)
	for _, id := range ids {
		g, err := described.Of(id)
		switch {
		case err != nil && !errors.Is(err, kerr.GroupIDNotFound):
			return javacompat.RuntimeException(javacompat.ExecutionException(err))
		case err == nil && g.State != "Empty" && g.State != "Dead":
			printGroupError(c.env, fmt.Sprintf("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.",
				id, g.State))
			continue
		}
		if moved[id], err = c.resetGroup(ctx, id); err != nil {
			return err
		}
	}
	if c.set.Has("export") {
		c.exportResets(ids, moved)
	} else {
		c.printResets(ids, moved)
	}
	return nil
}

func (c *groupsCommand) exportResets(ids []string, moved map[string][]client.PartitionOffset) {
	var text strings.Builder
	for _, id := range ids {
		for _, r := range moved[id] {
			if len(c.set.All("group")) != 1 {
				text.WriteString(id + ",")
			}
			fmt.Fprintf(&text, "%s,%d,%d\n", r.Topic, r.Partition, r.Offset)
		}
	}
	fmt.Fprintln(c.env.Stdout, text.String())
}

func (c *groupsCommand) printResets(ids []string, moved map[string][]client.PartitionOffset) {
	if len(ids) == 0 {
		fmt.Fprintln(c.env.Stdout)
		return
	}
	width := minColumn
	for _, id := range ids { // including the groups with an empty plan
		width = max(width, len(id))
	}
	printGroupTable(c.env.Stdout, []groupColumn{
		{title: "GROUP", width: width}, {title: "TOPIC", width: minColumn}, {title: "PARTITION", width: 10, fixed: true}, {title: "NEW-OFFSET"},
	}, resetCells(ids, moved))
}

// resetCells are the lines of a table of resets.
func resetCells(ids []string, moved map[string][]client.PartitionOffset) [][]string {
	var rows [][]string
	for _, id := range ids {
		for _, r := range moved[id] {
			rows = append(rows, []string{id, r.Topic, strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10)})
		}
	}
	return rows
}

// resetGroup plans a group's new offsets, and commits them with --execute.
func (c *groupsCommand) resetGroup(ctx context.Context, id string) ([]client.PartitionOffset, error) {
	commits, err := c.committedBy(ctx, id)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	rows, err := c.resetPlan(ctx, id, commits)
	if err != nil {
		return nil, err
	}
	if c.set.Has("execute") && len(rows) > 0 {
		if err := c.CommitGroupOffsets(ctx, id, rows); err != nil {
			return nil, javacompat.RuntimeException(javacompat.ExecutionException(err))
		}
	}
	return rows, nil
}

// resetPlan plans the new offsets of a group with these committed offsets, in the order of Java's HashMap.
func (c *groupsCommand) resetPlan(
	ctx context.Context, id string, commits []client.CommittedOffset,
) (_ []client.PartitionOffset, err error) {
	var partitions []client.TopicPartition
	switch {
	case c.set.Has("all-topics"):
		for _, commit := range commits {
			partitions = append(partitions, commit.TopicPartition)
		}
	case c.set.Has("topic"):
		if partitions, err = c.partitionsToReset(ctx, "topic"); err != nil {
			return nil, err
		}
	case !c.set.Has("from-file"):
		return nil, c.set.Parser.Usage("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	rows, err := c.resetTo(ctx, id, partitions, commits)
	javacompat.HashMapOrder(rows, javacompat.OffsetHash, javacompat.HashMapCapacity)
	return rows, err
}

// partitionsToReset returns the partitions that an option names. Each must exist and have a leader.
func (c *groupsCommand) partitionsToReset(ctx context.Context, option string) ([]client.TopicPartition, error) {
	scope, err := manage.ParseResetScope(c.set.All(option))
	if err != nil {
		return nil, err
	}
	// Kafka's tool describes whole topics first. It wraps only the errors of its later request, which is about all topics.
	wrapped := func(err error) error {
		if len(scope.Whole) == 0 {
			return javacompat.RuntimeException(javacompat.ExecutionException(err))
		}
		return err
	}
	resp, err := c.describeTopics(ctx, scope.Topics())
	if err != nil {
		return nil, wrapped(err)
	}
	hash := func(t kmsg.MetadataResponseTopic) uint32 { return javacompat.HashCode(*t.Topic) }
	javacompat.HashMapOrder(resp.Topics, hash, javacompat.HashMapCapacity)
	for _, t := range resp.Topics {
		if err := client.BrokerError(t.ErrorCode, nil); err != nil {
			return nil, wrapped(err)
		}
	}
	return scope.Partitions(resp.Topics)
}

// resetTo plans the reset that the options name.
func (c *groupsCommand) resetTo(ctx context.Context, id string, partitions []client.TopicPartition, commits []client.CommittedOffset) (
	[]client.PartitionOffset, error,
) {
	if c.set.Has("from-file") {
		return c.resetFromFile(ctx, id)
	}
	reset, ok, err := c.wantedReset()
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, c.set.Parser.Usage("Option '[reset-offsets]' requires one of the following scenarios: [[%s]]",
			strings.Join(resetWays, "], ["))
	}
	javacompat.HashMapOrder(partitions, javacompat.PartitionHash, javacompat.HashMapCapacity)
	return c.planner(ctx).Plan(reset, partitions, commits)
}

// wantedReset reads the option that says where offsets go. ok is false if there is none.
func (c *groupsCommand) wantedReset() (reset manage.Reset, ok bool, err error) {
	byNumber := func(kind manage.ResetKind, option string) (manage.Reset, bool, error) {
		text, err := resetValue(c.set, option)
		if err != nil {
			return manage.Reset{}, false, err
		}
		n, err := javacompat.ParseInt(text, 64)
		return manage.Reset{Kind: kind, Value: n}, true, err
	}
	switch {
	case c.set.Has("shift-by"):
		return byNumber(manage.ResetShift, "shift-by")
	case c.set.Has("to-offset"):
		return byNumber(manage.ResetToOffset, "to-offset")
	case c.set.Has("to-current"):
		return manage.Reset{Kind: manage.ResetToCurrent}, true, nil
	}
	reset, ok, err = resetByTime(c.set, c.started)
	if err != nil && javacompat.AsException(err).Class == javacompat.ParseException {
		err = javacompat.RuntimeException(err) // Kafka's tools parse the date in a lambda, which must wrap a checked exception
	}
	return reset, ok, err
}

// planner returns a planner with the warnings and exceptions of the group tools.
func (c *groupsCommand) planner(ctx context.Context) manage.ResetPlanner {
	return manage.ResetPlanner{
		ListOffsets: func(partitions []client.TopicPartition, timestamp int64) (map[client.TopicPartition]int64, error) {
			offsets, err := c.offsetsAt(ctx, partitions, timestamp)
			if err != nil {
				return nil, javacompat.RuntimeException(javacompat.ExecutionException(err))
			}
			return offsets, nil
		},
		NoRecord: func(p client.TopicPartition) {
			fmt.Fprintf(c.env.Stdout, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n",
				p.Partition, p.Topic)
		},
		Clamped: func(wanted client.PartitionOffset, nearest int64) {
			message := fmt.Sprintf("New offset (%d) is %s offset for topic partition %s. Value will be set to %d",
				wanted.Offset, sideOfLog(wanted.Offset, nearest), wanted.TopicPartition, nearest)
			javacompat.LogLine(c.env.Stderr, "WARN", message, "org.apache.kafka.tools.OffsetsUtils", nil)
		},
	}
}

// A planFile has the lines of a plan for several groups.
type planFile struct {
	first   []manage.CSVRow // the first line, from which the form of the plan is told
	byGroup map[string][]manage.CSVRow
}

// planLines returns all lines of a plan for the first group, so that all are checked. A later group gets the first line and its own.
func (c *groupsCommand) planLines(path, id string) ([]manage.CSVRow, error) {
	if c.plan != nil {
		return slices.Concat(c.plan.first, c.plan.byGroup[id]), nil
	}
	text, err := javacompat.ReadFileAsString(path)
	if err != nil {
		return nil, javacompat.RuntimeException(err)
	}
	lines, err := manage.ReadCSVRows(text, ',')
	if err != nil {
		return nil, javacompat.Throw("java.lang.RuntimeException", err.Error())
	}
	c.plan = &planFile{first: lines[:min(1, len(lines))], byGroup: map[string][]manage.CSVRow{}}
	for _, l := range lines[len(c.plan.first):] {
		c.plan.byGroup[l.Cells[0]] = append(c.plan.byGroup[l.Cells[0]], l)
	}
	return lines, nil
}

// resetFromFile reads a plan: TOPIC,PARTITION,OFFSET for one group, GROUP,TOPIC,PARTITION,OFFSET for several.
func (c *groupsCommand) resetFromFile(ctx context.Context, id string) ([]client.PartitionOffset, error) {
	path, err := resetValue(c.set, "from-file")
	if err != nil {
		return nil, err
	}
	lines, err := c.planLines(path, id)
	if err != nil {
		return nil, err
	}
	var rows []manage.ResetRow
	places := map[client.TopicPartition]int{}
	grouped, found := len(c.set.All("group")) != 1, false
	var complaint *javacompat.Exception // set if the plan does not have the three-column form
	for i, l := range lines {
		line, fields, source := l.Line, l.Cells, fmt.Sprintf("%s; line: %d", path, l.Line)
		if len(fields) == 1 {
			return nil, javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("%s, line %d: expected TOPIC,PARTITION,OFFSET separated by commas, found %q", path, line, fields[0]))
		}
		if i == 0 {
			grouped = grouped || (len(fields) == 4 && fields[0] == id) // the topic's name may be a number
			if complaint = cmp.Or(notAnInt(fields, 1), notAnInt(fields, 2)); complaint != nil {
				grouped = true
				fmt.Fprintln(c.env.Stderr, complaint)
				if len(fields) < 4 { // otherwise it is a valid line of four columns
					fmt.Fprintf(c.env.Stderr, " at [Source: %s]\n", source)
				}
			}
		}
		owner := id
		if grouped {
			owner, fields = fields[0], fields[1:]
		}
		if wrong := cmp.Or(notAnInt(fields, 1), notAnInt(fields, 2)); wrong != nil {
			return nil, javacompat.RuntimeException(wrong.At(source))
		}
		if len(fields) > 3 {
			return nil, javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("%s, line %d: Too many entries: %q follows the offset", path, line, fields[3]))
		}
		if owner != id {
			continue
		}
		found = true
		if len(fields) < 3 {
			fmt.Fprintf(c.env.Stderr, "Warning: %s, line %d has no offset; 0 is used.\n", path, line)
		}
		fields = append(fields, make([]string, 3)...) // missing fields are null in Java, and count as 0
		partition, _ := strconv.ParseInt(fields[1], 10, 32)
		offset, _ := strconv.ParseInt(fields[2], 10, 64)
		row := manage.ResetRow{Line: line}
		row.Topic, row.Partition, row.Offset = fields[0], int32(partition), offset
		if i, ok := places[row.TopicPartition]; ok {
			fmt.Fprintf(c.env.Stderr, "Warning: %s, lines %d and %d both set %s; the last is used.\n",
				path, rows[i].Line, line, row.TopicPartition)
			rows[i] = row
		} else {
			places[row.TopicPartition] = len(rows)
			rows = append(rows, row)
		}
	}
	if complaint != nil {
		fmt.Fprintln(c.env.Stderr, complaint) // Kafka's tool reads the plan twice
	}
	if !found {
		printGroupError(c.env, "No reset plan for group "+id+" found")
		return nil, nil
	}
	offsets := manage.OffsetsOfRows(rows)
	javacompat.HashMapOrder(offsets, javacompat.OffsetHash, javacompat.HashMapCapacity)
	offsets, err = c.planner(ctx).Clamp(offsets)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		if missing := manage.CheckResetRows(ctx, c.Admin, rows); missing != nil {
			err = javacompat.AsException(err).At(fmt.Sprintf("%s; %v", path, missing))
		}
	}
	return offsets, err
}

// notAnInt is the error for a field that is not a number. The second field is a partition, and the third an offset.
func notAnInt(fields []string, i int) *javacompat.Exception {
	typ, bits := "int", 32
	if i == 2 {
		typ, bits = "long", 64
	}
	const class = "com.fasterxml.jackson.databind.exc.InvalidFormatException"
	if i >= len(fields) {
		return nil
	}
	if _, err := strconv.ParseInt(fields[i], 10, bits); err != nil {
		return javacompat.Throw(class, fmt.Sprintf("Cannot deserialize value of type `%s` from String \"%s\": not a valid `%s` value", typ, fields[i], typ))
	}
	return nil
}

// deleteOffsets deletes a group's committed offsets in some topics.
func (c *groupsCommand) deleteOffsets(ctx context.Context) error {
	id, _, err := c.set.Text("group")
	if err != nil {
		return err
	}
	scope, err := manage.ParseResetScope(c.set.All("topic"))
	if err != nil {
		return err
	}
	return c.forgetOffsets(ctx, id, scope.Named, scope.Whole)
}

// forgetOffsets deletes a group's offsets in some partitions and some whole topics, and returns the result for each partition.
func (c *groupsCommand) forgetOffsets(ctx context.Context, id string, partitions []client.TopicPartition, whole []string) error {
	const noPartition = -1
	result := map[client.TopicPartition]*javacompat.Exception{}
	if whole != nil {
		resp, err := c.Metadata(ctx, "listNodes", whole) // the first call of Java's describeTopics
		if err != nil {
			for _, topic := range whole {
				result[client.TopicPartition{Topic: topic, Partition: noPartition}] = javacompat.AsException(err)
			}
			resp = &kmsg.MetadataResponse{}
		}
		for _, t := range resp.Topics {
			if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
				result[client.TopicPartition{Topic: *t.Topic, Partition: noPartition}] = e
			}
			for _, p := range t.Partitions {
				if at := (client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}); !slices.Contains(partitions, at) {
					partitions = append(partitions, at)
				}
			}
		}
	}
	code := deleteOffsetsOf(ctx, c.Admin, id, partitions, result)
	switch e := javacompat.BrokerError(code, nil); code {
	case 0:
		fmt.Fprintf(c.env.Stdout, "Request succeeded for deleting offsets from group %s.\n", id)
	case kerr.InvalidGroupID.Code, kerr.GroupIDNotFound.Code, kerr.GroupAuthorizationFailed.Code, kerr.NonEmptyGroup.Code:
		printGroupError(c.env, e.Text())
	case kerr.GroupSubscribedToTopic.Code, kerr.TopicAuthorizationFailed.Code, kerr.UnknownTopicOrPartition.Code:
		printGroupError(c.env, "Encountered some partition-level error, see the follow-up details.")
	default:
		printGroupError(c.env, "Encountered some unknown error: "+javacompat.ErrorName(code))
	}
	var rows [][]string
	for _, p := range slices.SortedFunc(maps.Keys(result), client.ComparePartitions) {
		partition, status := strconv.Itoa(int(p.Partition)), "Successful"
		if p.Partition == noPartition {
			partition = missingColumn
		}
		if e := result[p]; e != nil {
			status = "Error: " + e.Error()
		}
		rows = append(rows, []string{p.Topic, partition, status})
	}
	printGroupTable(c.env.Stdout, []groupColumn{{title: "TOPIC", width: minColumn}, {title: "PARTITION", width: 10, fixed: true}, {title: "STATUS", width: 15, fixed: true}}, rows)
	return nil
}

// deleteOffsetsOf sends the request and notes each partition's result. It returns the group's error code, or else the first
// partition's.
func deleteOffsetsOf(
	ctx context.Context, a *client.Admin, id string, partitions []client.TopicPartition,
	result map[client.TopicPartition]*javacompat.Exception,
) int16 {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = id
	for topic, numbers := range client.ByTopic(partitions) {
		t := kmsg.OffsetDeleteRequestTopic{Topic: topic}
		for _, number := range numbers {
			part := kmsg.NewOffsetDeleteRequestTopicPartition()
			part.Partition = number
			t.Partitions = append(t.Partitions, part)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := client.Call[*kmsg.OffsetDeleteResponse](ctx, a, "deleteConsumerGroupOffsets", req)
	if err != nil {
		for _, p := range partitions {
			result[p] = javacompat.AsException(err)
		}
		return javacompat.ErrorCode(javacompat.AsException(err))
	}
	code := resp.ErrorCode
	for _, p := range partitions {
		result[p] = javacompat.BrokerError(code, nil)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				result[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = javacompat.BrokerError(p.ErrorCode, nil)
				code = cmp.Or(code, p.ErrorCode)
			}
		}
	}
	return code
}
