package topics

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const (
	// topicPartitionPattern is one item of --topic-partitions: a topic, then : and a partition or a range.
	topicPartitionPattern = "([^:,]*)(?::(?:([0-9]*)|(?:([0-9]*)-([0-9]*))))?"
	timesOfOffsets        = "-1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload"
)

var getOffsetsPurpose = jopt.Purpose{
	Help:        "Print an offset of each partition, as topic:partition:offset.",
	NoArguments: "An interactive shell for getting topic-partition offsets.",
}

func getOffsetsParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ServerHelp + " Required."},
		jopt.Option{Name: "topic-partitions", Arg: jopt.RequiredArg, ArgName: "list",
			Help: "In place of --topic and --partitions: TOPIC:PARTITIONS items, separated by commas. TOPIC is a regular " +
				"expression. PARTITIONS is a number or a range without its end: 0-3 and -3 mean 0, 1 and 2, and 5- means from " +
				"5 on. An omitted part means all."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "Only topics that match this regular expression. By default, all."},
		jopt.Option{Name: "partitions", Arg: jopt.RequiredArg, ArgName: "ids",
			Help: "Only these partition numbers, separated by commas. By default, all."},
		jopt.Option{Name: "time", Arg: jopt.RequiredArg, ArgName: "time", Default: "latest",
			Help: "Which offset: latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4), latest-tiered (-5), " +
				"earliest-pending-upload (-6), or the first at or after a time in milliseconds since 1970. A partition " +
				"without such an offset is left out."},
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "exclude-internal-topics", Help: "Leave out internal topics."},
	)
}

// A terseError is printed as one line. Other errors of kafka-get-offsets have a stack trace.
type terseError struct{ message string }

func (e *terseError) Error() string { return e.message }

// GetOffsets is kafka-get-offsets.
func GetOffsets(env command.Env, args []string) int {
	ctx := context.Background()
	err := getOffsets(ctx, env, args)
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	if terse, ok := err.(*terseError); ok {
		fmt.Fprintf(env.Stderr, "Error occurred: %s\n", terse.message)
		return 1
	}
	e := javacompat.AsException(err)
	fmt.Fprintf(env.Stderr, "Error occurred: %s\n%s\n\n", e.Text(), e.Trace())
	return 1
}

// offsetsQuery is what to ask about which partitions.
type offsetsQuery struct {
	time    int64
	allows  func(topic string, partition int32) bool
	noInner bool // leave out internal topics
}

func getOffsets(ctx context.Context, env command.Env, args []string) error {
	parser := getOffsetsParser()
	if len(args) == 0 {
		return parser.Usage("%s", getOffsetsPurpose.NoArguments)
	}
	set, err := parser.Parse(args)
	if err != nil {
		return &terseError{err.Error()}
	}
	if err := set.HelpOrVersion(env, args, getOffsetsPurpose); err != nil {
		return err
	}
	if err := set.Require("bootstrap-server"); err != nil {
		return err
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return err
	}
	if err := toolclient.CheckServers(parser, servers); err != nil {
		return err
	}
	query, err := parseOffsetsQuery(set)
	if err != nil {
		return err
	}
	props, err := toolclient.PropertiesFromFlag(set, "command-config")
	if err != nil {
		return err
	}
	props["bootstrap.servers"], props["client.id"] = servers, "GetOffsetShell"
	admin, err := client.NewAdmin(toolclient.AdminLog(env), props, "GetOffsetShell")
	if err != nil {
		return err
	}
	defer admin.Close()
	return printOffsets(ctx, admin, env, query)
}

func parseOffsetsQuery(set *jopt.OptionSet) (*offsetsQuery, error) {
	if set.Has("topic-partitions") && (set.Has("topic") || set.Has("partitions")) {
		return nil, &terseError{"--topic-partitions cannot be used with --topic or --partitions"}
	}
	q := &offsetsQuery{noInner: set.Has("exclude-internal-topics")}
	when, _, err := set.Text("time")
	if err != nil {
		return nil, err
	}
	var named bool
	if q.time, named = client.OffsetSpecs[when]; !named {
		if q.time, err = strconv.ParseInt(when, 10, 64); err != nil {
			return nil, &terseError{"Malformed time argument " + when + ". Please use " + timesOfOffsets + ", or a specified long format timestamp"}
		}
	}
	patterns, byPatterns, err := set.Text("topic-partitions")
	if err != nil {
		return nil, err
	}
	if byPatterns {
		q.allows, err = parseTopicPartitions(patterns)
		return q, err
	}
	topic, hasTopic, err := set.Text("topic")
	if err != nil {
		return nil, err
	}
	if !hasTopic && !set.Has("topic") {
		topic = ".*"
	}
	filter, err := newTopicFilter(topic)
	if err != nil {
		return nil, err
	}
	list, _, err := set.Text("partitions")
	if err != nil {
		return nil, err
	}
	wanted, err := parsePartitions(list)
	if err != nil {
		return nil, err
	}
	q.allows = func(topic string, partition int32) bool {
		return filter.allows(topic) && (wanted == nil || slices.Contains(wanted, partition))
	}
	return q, nil
}

// parsePartitions reads numbers with commas; nil is all partitions.
func parsePartitions(list string) ([]int32, error) {
	if list == "" {
		return nil, nil
	}
	var numbers []int32
	for text := range strings.SplitSeq(strings.TrimRight(list, ","), ",") {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil, &terseError{"--partitions expects a comma separated list of numeric partition ids, but received: " + list}
		}
		numbers = append(numbers, int32(n))
	}
	return numbers, nil
}

// parseTopicPartitions reads a list of TOPIC:PARTITIONS. A partition is asked about if any of them allows it.
func parseTopicPartitions(list string) (func(string, int32) bool, error) {
	type rule struct {
		topics    *topicFilter
		low, high int64 // half-open
	}
	pattern := regexp.MustCompile("^(?:" + topicPartitionPattern + ")$")
	var rules []rule
	for spec := range strings.SplitSeq(strings.TrimRight(list, ","), ",") {
		m := pattern.FindStringSubmatch(spec)
		if m == nil {
			// Java throws this from within a stream, which wraps it, so it gets a stack trace.
			terse := javacompat.Throw("org.apache.kafka.tools.TerseException", "Invalid rule specification: "+spec)
			return nil, javacompat.Throw("java.lang.RuntimeException", terse.Error()).CausedBy(terse)
		}
		topics, err := newTopicFilter(cmp.Or(m[1], ".*"))
		if err != nil {
			return nil, err
		}
		r := rule{topics, 0, math.MaxInt32}
		for i, bound := range []*int64{2: &r.low, 3: &r.low, 4: &r.high} {
			if bound == nil || m[i] == "" {
				continue
			}
			if *bound, err = javacompat.ParseInt(m[i], 32); err != nil {
				return nil, err
			}
			if i == 2 {
				r.high = r.low + 1
			}
		}
		rules = append(rules, r)
	}
	return func(topic string, partition int32) bool {
		for _, r := range rules {
			if r.topics.allows(topic) && r.low <= int64(partition) && int64(partition) < r.high {
				return true
			}
		}
		return false
	}, nil
}

// printOffsets asks and prints, sorted by the text TOPIC-PARTITION.
func printOffsets(ctx context.Context, a *client.Admin, env command.Env, q *offsetsQuery) error {
	meta, err := a.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	for _, m := range meta.Topics {
		if q.noInner && m.IsInternal {
			continue
		}
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = *m.Topic
		for _, p := range m.Partitions {
			if q.allows(topic.Topic, p.Partition) {
				part := kmsg.NewListOffsetsRequestTopicPartition()
				part.Partition, part.Timestamp = p.Partition, q.time
				topic.Partitions = append(topic.Partitions, part)
			}
		}
		if topic.Partitions != nil {
			req.Topics = append(req.Topics, topic)
		}
	}
	if req.Topics == nil {
		return &terseError{"Could not match any topic-partitions with the specified filters"}
	}
	type line struct {
		key, text string
		err       *javacompat.Exception
	}
	var lines []line
	leaderless, err := awaitLeaders(ctx, a, req, meta)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	for _, p := range leaderless {
		timeout := javacompat.AsException(client.NoBrokerError(findLeaders))
		lines = append(lines, line{key: fmt.Sprintf("%s-%d", p.Topic, p.Partition), err: timeout})
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	if len(req.Topics) > 0 {
		if resp, err = client.Call[*kmsg.ListOffsetsResponse](ctx, a, "listOffsets", req); err != nil {
			return javacompat.ExecutionException(err)
		}
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			lines = append(lines, line{fmt.Sprintf("%s-%d", topic.Topic, p.Partition),
				fmt.Sprintf("%s:%d:%d", topic.Topic, p.Partition, p.Offset), javacompat.BrokerError(p.ErrorCode, nil)})
			if p.ErrorCode == 0 && p.Offset < 0 {
				lines = lines[:len(lines)-1] // there is no such offset
			}
		}
	}
	slices.SortFunc(lines, func(a, b line) int { return cmp.Compare(a.key, b.key) })
	for _, l := range lines {
		if l.err != nil {
			fmt.Fprintf(env.Stderr, "Skip getting offsets for topic-partition %s due to error: %s\n", l.key, l.err)
		}
	}
	for _, l := range lines {
		if l.err == nil {
			fmt.Fprintln(env.Stdout, l.text)
		}
	}
	return nil
}

// findLeaders is Java's name for the call that finds the leaders before ListOffsets.
const findLeaders = "listOffsets(api=METADATA)"

// awaitLeaders refreshes meta until all partitions of req have a leader, or default.api.timeout.ms has passed. It removes the
// partitions without a leader from req, and returns them.
func awaitLeaders(
	ctx context.Context, a *client.Admin, req *kmsg.ListOffsetsRequest, meta *kmsg.MetadataResponse,
) (leaderless []client.TopicPartition, err error) {
	var leads map[client.TopicPartition]bool
	var topics []string // empty in the first attempt, which uses meta as it is
	err = client.Retry{Until: time.Now().Add(a.APITimeout)}.Do(ctx, func() (err error) {
		if len(topics) > 0 {
			if meta, err = a.Metadata(ctx, findLeaders, topics); err != nil {
				return err
			}
		}
		leads = make(map[client.TopicPartition]bool)
		for _, t := range meta.Topics {
			for _, p := range t.Partitions {
				if t.Topic != nil {
					leads[client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}] = p.Leader >= 0
				}
			}
		}
		leaderless, topics = nil, nil
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				if at := (client.TopicPartition{Topic: t.Topic, Partition: p.Partition}); !leads[at] {
					leaderless = append(leaderless, at)
				}
			}
			topics = append(topics, t.Topic)
		}
		if leaderless != nil {
			return client.Transient(kerr.LeaderNotAvailable)
		}
		return nil
	})
	if err != nil && !client.IsTransient(err) {
		return nil, err
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) bool {
			return !leads[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}]
		})
	}
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.ListOffsetsRequestTopic) bool { return len(t.Partitions) == 0 })
	return leaderless, nil
}
