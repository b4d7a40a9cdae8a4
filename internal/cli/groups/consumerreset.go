package groups

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/javacompat"
)

// reset moves groups that have no members, or shows where they would go.
func (c *groupsCommand) reset() error {
	ids, err := c.groupIDs()
	if err != nil {
		return err
	}
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity)
	moved := make(map[string][]client.PartitionOffset, len(ids))
	for _, id := range ids {
		g, err := groupOf(c.Admin, id)
		switch {
		case err != nil && javacompat.AsException(err).Class != javacompat.KafkaErrors+"GroupIdNotFoundException":
			return javacompat.RuntimeException(javacompat.ExecutionException(err))
		case err == nil && g.state != "Empty" && g.state != "Dead":
			printGroupError(c.env, fmt.Sprintf("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.", id, g.state))
			continue
		}
		if moved[id], err = c.resetGroup(id); err != nil {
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
	for _, id := range ids { // those too that go nowhere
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

// resetGroup finds out where a group goes, and moves it there with --execute.
func (c *groupsCommand) resetGroup(id string) ([]client.PartitionOffset, error) {
	commits, err := committedBy(c.Admin, id)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	rows, err := c.resetPlan(id, commits)
	if err != nil {
		return nil, err
	}
	if c.set.Has("execute") && len(rows) > 0 {
		if err := c.commit(id, rows); err != nil {
			return nil, javacompat.RuntimeException(javacompat.ExecutionException(err))
		}
	}
	return rows, nil
}

// resetPlan finds out where a group goes that has committed such offsets, in the order of a hash map.
func (c *groupsCommand) resetPlan(id string, commits []committed) (_ []client.PartitionOffset, err error) {
	var partitions []client.TopicPartition
	switch {
	case c.set.Has("all-topics"):
		for _, commit := range commits {
			partitions = append(partitions, commit.TopicPartition)
		}
	case c.set.Has("topic"):
		if partitions, err = c.partitionsToReset("topic"); err != nil {
			return nil, err
		}
	case !c.set.Has("from-file"):
		return nil, c.set.Parser.Usage("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	rows, err := c.resetTo(id, partitions, commits)
	javacompat.HashMapOrder(rows, client.PartitionOffset.JavaHash, javacompat.HashMapCapacity)
	return rows, err
}

// topicPartitions reads the values of an option, TOPIC or TOPIC:0,1. Those without partitions are told apart.
func (c *groupsCommand) topicPartitions(option string) (named []client.TopicPartition, whole []string, err error) {
	for _, arg := range c.set.All(option) {
		if !strings.Contains(arg, ":") {
			if !slices.Contains(whole, arg) {
				whole = append(whole, arg)
			}
			continue
		}
		topic, list, ok := strings.Cut(strings.TrimRight(arg, ":"), ":")
		if !ok || strings.Contains(list, ":") {
			return nil, nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Invalid topic arg '%s', expected topic name and partitions", arg))
		}
		if list = strings.TrimRight(list, ","); list == "" {
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseInt(text, 10, 32)
			if err != nil {
				return nil, nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Invalid partition '%s' specified in topic arg '%s''", text, arg))
			}
			if p := (client.TopicPartition{Topic: topic, Partition: int32(n)}); !slices.Contains(named, p) {
				named = append(named, p)
			}
		}
	}
	return named, whole, nil
}

// partitionsToReset are the partitions that an option names, all of which must be there and have a leader.
func (c *groupsCommand) partitionsToReset(option string) ([]client.TopicPartition, error) {
	named, whole, err := c.topicPartitions(option)
	if err != nil {
		return nil, err
	}
	topics := slices.Clone(whole)
	for _, topic := range topicsIn(named) {
		if !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	// Kafka's tool asks for whole topics first, and for all of them in a place that wraps what goes wrong.
	wrapped := func(err error) error {
		if len(whole) == 0 {
			return javacompat.RuntimeException(javacompat.ExecutionException(err))
		}
		return err
	}
	resp, err := c.Metadata("describeTopics", topics)
	if err != nil {
		return nil, wrapped(err)
	}
	javacompat.HashMapOrder(resp.Topics, func(t kmsg.MetadataResponseTopic) uint32 { return javacompat.HashCode(*t.Topic) }, javacompat.HashMapCapacity)
	leader := map[client.TopicPartition]int32{}
	var all []client.TopicPartition
	for _, t := range resp.Topics {
		if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
			return nil, wrapped(e)
		}
		for _, p := range t.Partitions {
			at := client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			leader[at] = p.Leader
			if slices.Contains(whole, at.Topic) && !slices.Contains(named, at) {
				all = append(all, at)
			}
		}
	}
	all = append(all, named...)
	var unknown, leaderless []string
	for _, p := range all {
		switch l, known := leader[p]; {
		case !known:
			unknown = append(unknown, p.String())
		case l < 0:
			leaderless = append(leaderless, p.String())
		}
	}
	switch {
	case unknown != nil:
		return nil, javacompat.Throw(javacompat.KafkaErrors+"UnknownTopicOrPartitionException", fmt.Sprintf("The partitions \"%s\" do not exist", strings.Join(unknown, ",")))
	case leaderless != nil:
		return nil, javacompat.Throw(javacompat.KafkaErrors+"LeaderNotAvailableException", fmt.Sprintf("The partitions \"%s\" have no leader", strings.Join(leaderless, ",")))
	}
	return all, nil
}

// resetTo applies the way that the options name.
func (c *groupsCommand) resetTo(id string, partitions []client.TopicPartition, commits []committed) ([]client.PartitionOffset, error) {
	has := make(map[client.TopicPartition]int64, len(commits))
	for _, commit := range commits {
		has[commit.TopicPartition] = commit.offset
	}
	javacompat.HashMapOrder(partitions, client.TopicPartition.JavaHash, javacompat.HashMapCapacity)
	switch {
	case c.set.Has("to-offset"), c.set.Has("shift-by"):
		way := "to-offset"
		if c.set.Has("shift-by") {
			way = "shift-by"
		}
		text, err := resetValue(c.set, way)
		if err != nil {
			return nil, err
		}
		n, err := javacompat.ParseInt(text, 64)
		if err != nil {
			return nil, err
		}
		rows := make([]client.PartitionOffset, len(partitions))
		for i, p := range partitions {
			rows[i] = client.PartitionOffset{TopicPartition: p, Offset: n}
			if c.set.Has("shift-by") {
				at, ok := has[p]
				if !ok {
					return nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Cannot shift offset for partition %s since there is no current committed offset", p))
				}
				rows[i].Offset += at
			}
		}
		return c.walk().within(rows)
	case c.set.Has("from-file"):
		return c.resetFromFile(id)
	case c.set.Has("to-current"):
		var rows []client.PartitionOffset
		var rest []client.TopicPartition
		for _, p := range partitions {
			if at, ok := has[p]; ok && at >= 0 {
				rows = append(rows, client.PartitionOffset{TopicPartition: p, Offset: at})
			} else {
				rest = append(rest, p)
			}
		}
		more, err := c.walk().at(rest, client.OffsetSpecs["latest"])
		return append(rows, more...), err
	}
	when, ok, err := c.timeToReset()
	if err != nil {
		return nil, err
	}
	if ok {
		return c.walk().at(partitions, when)
	}
	ways := make([]string, len(resetWays))
	for i, way := range resetWays {
		ways[i] = "[" + way + "]"
	}
	return nil, c.set.Parser.Usage("Option '[reset-offsets]' requires one of the following scenarios: [%s]", strings.Join(ways, ", "))
}

// walk is how the tools of groups reset.
func (c *groupsCommand) walk() *resetWalk {
	return &resetWalk{
		Admin: c.Admin,
		empty: func(p client.TopicPartition) {
			fmt.Fprintf(c.env.Stdout, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", p.Partition, p.Topic)
		},
		moved: func(r client.PartitionOffset, side string, to int64) {
			if c.native {
				fmt.Fprintf(c.env.Stderr, "Warning: %s has no offset %d; %d is the nearest.\n", r.TopicPartition, r.Offset, to)
				return
			}
			javacompat.LogLine(c.env.Stderr, "WARN", fmt.Sprintf("New offset (%d) is %s offset for topic partition %s. Value will be set to %d", r.Offset, side, r.TopicPartition, to),
				"org.apache.kafka.tools.OffsetsUtils", nil)
		},
		failed: func(err error) error { return javacompat.RuntimeException(javacompat.ExecutionException(err)) },
	}
}

// timeToReset is timeOfWay; what makes no date is thrown out of a lambda.
func (c *groupsCommand) timeToReset() (when int64, ok bool, err error) {
	when, ok, err = timeOfWay(c.set)
	if err != nil && javacompat.AsException(err).Class == javacompat.ParseException {
		err = javacompat.RuntimeException(err)
	}
	return when, ok, err
}

// resetFromFile reads a plan: TOPIC,PARTITION,OFFSET for one group, GROUP,TOPIC,PARTITION,OFFSET for several.
func (c *groupsCommand) resetFromFile(id string) ([]client.PartitionOffset, error) {
	path, err := resetValue(c.set, "from-file")
	if err != nil {
		return nil, err
	}
	text, err := javacompat.ReadFileAsString(path)
	if err != nil {
		return nil, javacompat.RuntimeException(err)
	}
	lines, err := readRows(text, ',')
	if err != nil {
		return nil, javacompat.Throw("java.lang.RuntimeException", err.Error())
	}
	var rows []resetRow
	grouped, found := len(c.set.All("group")) != 1, false
	var complaint *javacompat.Exception // of a plan that does not have the shorter form
	for i, l := range lines {
		line, fields, source := l.line, l.cells, fmt.Sprintf("%s; line: %d", path, l.line)
		if len(fields) == 1 {
			return nil, javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("%s, line %d: expected TOPIC,PARTITION,OFFSET separated by commas, found %q", path, line, fields[0]))
		}
		if i == 0 {
			grouped = grouped || len(fields) == 4 && fields[0] == id // the topic's name may be a number
			if complaint = cmp.Or(notAnInt(fields, 1), notAnInt(fields, 2)); complaint != nil {
				grouped = true
				if fmt.Fprintln(c.env.Stderr, complaint); len(fields) < 4 { // else it has the longer form, and is not wrong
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
		fields = append(fields, make([]string, 3)...) // of a short line the rest is null, which is 0
		partition, _ := strconv.ParseInt(fields[1], 10, 32)
		offset, _ := strconv.ParseInt(fields[2], 10, 64)
		row := resetRow{client.PartitionOffset{TopicPartition: client.TopicPartition{Topic: fields[0], Partition: int32(partition)}, Offset: offset}, line}
		if i := slices.IndexFunc(rows, func(r resetRow) bool { return r.TopicPartition == row.TopicPartition }); i >= 0 {
			fmt.Fprintf(c.env.Stderr, "Warning: %s, lines %d and %d both set %s; the last is used.\n", path, rows[i].line, line, row.TopicPartition)
			rows[i] = row
		} else {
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
	offsets := offsetsOfRows(rows)
	javacompat.HashMapOrder(offsets, client.PartitionOffset.JavaHash, javacompat.HashMapCapacity)
	if offsets, err = c.walk().within(offsets); err != nil && strings.Contains(err.Error(), javacompat.KafkaErrors+"UnknownTopicOrPartition") {
		if missing := checkRowsExist(c.Admin, rows); missing != nil {
			err = javacompat.AsException(err).At(fmt.Sprintf("%s; %v", path, missing))
		}
	}
	return offsets, err
}

// notAnInt complains of a field that is no number; the second is a partition, the third an offset.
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

// commit writes offsets for a group without members. Newer brokers want topics by id.
func (c *groupsCommand) commit(id string, rows []client.PartitionOffset) error {
	var partitions []client.TopicPartition
	for _, r := range rows {
		partitions = append(partitions, r.TopicPartition)
	}
	topics := topicsIn(partitions)
	meta, err := c.Metadata("describeTopics", topics)
	if err != nil {
		return err
	}
	ids := make(map[string][16]byte, len(topics))
	for _, t := range meta.Topics {
		if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
			return e
		}
		ids[*t.Topic] = t.TopicID
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = id, -1
	for _, r := range rows {
		i := slices.IndexFunc(req.Topics, func(t kmsg.OffsetCommitRequestTopic) bool { return t.Topic == r.Topic })
		if i < 0 {
			i = len(req.Topics)
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic, t.TopicID = r.Topic, ids[r.Topic]
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = r.Partition, r.Offset, -1, new(string)
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
	}
	resp, err := client.Call[*kmsg.OffsetCommitResponse](c.Admin, "alterConsumerGroupOffsets", req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if e := javacompat.BrokerError(p.ErrorCode, nil); e != nil {
				return e
			}
		}
	}
	return nil
}

// deleteOffsets forgets where a group stands in topics.
func (c *groupsCommand) deleteOffsets() error {
	id, _, err := c.set.Text("group")
	if err != nil {
		return err
	}
	partitions, whole, err := c.topicPartitions("topic")
	if err != nil {
		return err
	}
	return c.forgetOffsets(id, partitions, whole)
}

// forgetOffsets forgets where a group stands in partitions, and in all of whole topics, and says of each what became of it.
func (c *groupsCommand) forgetOffsets(id string, partitions []client.TopicPartition, whole []string) error {
	const noPartition = -1
	result := map[client.TopicPartition]*javacompat.Exception{}
	if whole != nil {
		resp, err := c.Metadata("listNodes", whole) // what describeTopics begins with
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
	code := deleteOffsetsOf(c.Admin, id, partitions, result)
	switch e := javacompat.BrokerError(code, nil); code {
	case 0:
		fmt.Fprintf(c.env.Stdout, "Request succeeded for deleting offsets from group %s.\n", id)
	case kerr.InvalidGroupID.Code, kerr.GroupIDNotFound.Code, kerr.GroupAuthorizationFailed.Code, kerr.NonEmptyGroup.Code:
		printGroupError(c.env, e.Text())
	case kerr.GroupSubscribedToTopic.Code, kerr.TopicAuthorizationFailed.Code, kerr.UnknownTopicOrPartition.Code:
		printGroupError(c.env, "Encountered some partition-level error, see the follow-up details.")
	default:
		printGroupError(c.env, "Encountered some unknown error: "+errorName(code))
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

// deleteOffsetsOf sends the request and notes each partition's result. It returns the group's error code, or the first of a partition's.
func deleteOffsetsOf(a *client.Admin, id string, partitions []client.TopicPartition, result map[client.TopicPartition]*javacompat.Exception) int16 {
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
	resp, err := client.Call[*kmsg.OffsetDeleteResponse](a, "deleteConsumerGroupOffsets", req)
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
