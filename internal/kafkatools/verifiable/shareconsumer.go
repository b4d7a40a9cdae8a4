package verifiable

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

func verifiableShareParser() *argparse.Parser {
	return &argparse.Parser{
		Prog:         "verifiable-share-consumer",
		Description:  "Read a topic in a share group and print each poll and acknowledgement as a line of JSON, for tests.",
		ShowDefaults: true,
		Arguments: []*argparse.Argument{
			{Flags: []string{"--topic"}, Metavar: "TOPIC", Required: true, Help: "The topic to read."},
			{Flags: []string{"--group-id"}, Metavar: "GROUP-ID", Required: true, Help: "The share group to join."},
			{Flags: []string{"--max-messages"}, Metavar: "MAX-MESSAGES", Type: "Integer", Default: "-1",
				Help: "Exit after this many acknowledged records; -1 runs until interrupted."},
			{Flags: []string{"--verbose"}, Action: argparse.StoreTrue, Default: "false", Help: "Print an event for each record too."},
			{Flags: []string{"--acknowledgement-mode"}, Metavar: "ACKNOWLEDGEMENT-MODE", Default: "auto",
				Help: "auto, sync or async. In every mode, acknowledgements are sent after each poll."},
			{Flags: []string{"--ack-pattern"}, Metavar: "ACK-PATTERN",
				Help: "Answers to give in turn by offset, such as accept,release,reject,renew. A renewed record then gets the next " +
					"answer. Needs the mode sync or async. By default, accept all."},
			{Flags: []string{"--offset-reset-strategy"}, Metavar: "OFFSET-RESET-STRATEGY",
				Help: "First set the group's share.auto.offset.reset to this: earliest or latest."},
			{Flags: []string{"--command-config"}, Metavar: "CONFIG-FILE", Help: toolclient.ConfigHelp},
			verifiableConnection(),
		},
	}
}

// ShareConsumer is kafka-verifiable-share-consumer.
func ShareConsumer(env command.Env, args []string) int {
	ctx := context.Background()
	return runVerifiable(env, args, verifiableShareParser(), "", func(values *argparse.Values, props client.Properties) (int, error) {
		props["bootstrap.servers"] = values.Text("bootstrap-server")
		return verifiableShare(ctx, env, values, props)
	})
}

func verifiableShare(ctx context.Context, env command.Env, values *argparse.Values, props client.Properties) (int, error) {
	group, events := values.Text("group-id"), eventWriter{env: env}
	mode := values.Text("acknowledgement-mode")
	if !slices.Contains([]string{"auto", "sync", "async"}, mode) {
		return 1, javacompat.Throw(javacompat.IllegalArgument, "Invalid acknowledgement mode: "+mode)
	}
	pattern, err := ackPattern(values.Text("ack-pattern"), mode)
	if err != nil {
		return 1, err
	}
	config, err := props.ConsumerConfig(toolclient.ShareConsumerLog(env, group), "consumer-"+group+"-1")
	if err != nil {
		return 1, err
	}
	most, _ := values.Number("max-messages")
	s := &verifiableShareConsumer{eventWriter: &events, verbose: values.Has("verbose"), most: most, pattern: pattern, acked: map[string]map[int32][]ack{}}
	if s.cl, err = config.NewShareConsumer(group, values.Text("topic"), kgo.ShareAckCallback(s.acknowledged)); err != nil {
		return 1, javacompat.Throw(javacompat.KafkaException, "Failed to construct Kafka share consumer").CausedBy(err)
	}
	ctx, end := command.UntilInterrupted(ctx, env)
	events.write("startup_complete")
	failed := client.CheckLogin(ctx, s.cl.Client)
	if strategy := values.Text("offset-reset-strategy"); strategy != "" && failed == nil {
		if failed = setShareReset(ctx, env, props, group, strategy); failed == nil {
			events.write("offset_reset_strategy_set", field{"offsetResetStrategy", strategy})
		}
	}
	for failed == nil && (most < 0 || s.count.acknowledged() < most) && ctx.Err() == nil {
		fetches := s.cl.PollRecords(ctx, client.MaxPollRecords)
		failed = s.cl.ShareFetchFatal(fetches, group)
		if fetches.NumRecords() > 0 {
			s.received(ctx, fetches)
		}
	}
	sig := end()
	if sig != nil {
		events.write("shutdown_requested")
	}
	s.cl.Close()
	if failed != nil {
		javacompat.LogLine(env.Stderr, "ERROR", "Error during processing, terminating share consumer process: ", "org.apache.kafka.tools.VerifiableShareConsumer", javacompat.AsException(failed))
	}
	events.write("shutdown_complete")
	if sig == nil {
		events.write("shutdown_requested") // Java's shutdown hook prints this
	}
	if sig != nil {
		return command.SignalCode(sig), nil
	}
	return 0, nil
}

// ackNames are Java's names, in the order in which its HashMap lists them.
var ackNames = func() []string {
	names := []string{"ACCEPT", "RELEASE", "REJECT", "RENEW"}
	javacompat.HashMapOrder(names, javacompat.HashCode, javacompat.HashMapCapacity)
	return names
}()

var ackStatuses = map[string]kgo.AckStatus{"ACCEPT": kgo.AckAccept, "RELEASE": kgo.AckRelease, "REJECT": kgo.AckReject, "RENEW": kgo.AckRenew}

// ackPattern reads --ack-pattern. Without one it returns nil.
func ackPattern(text, mode string) (pattern []kgo.AckStatus, _ error) {
	if text = strings.TrimRight(text, ","); text == "" {
		return nil, nil
	}
	for name := range strings.SplitSeq(strings.ToUpper(text), ",") {
		status, ok := ackStatuses[strings.TrimSpace(name)]
		if !ok {
			return nil, javacompat.Throw(javacompat.IllegalArgument, "No enum constant org.apache.kafka.clients.consumer.AcknowledgeType."+strings.TrimSpace(name))
		}
		pattern = append(pattern, status)
	}
	switch {
	case mode == "auto":
		return nil, verifiableShareParser().Fail("--ack-pattern requires --acknowledgement-mode to be 'sync' or 'async', not 'auto'")
	case !slices.ContainsFunc(pattern, func(s kgo.AckStatus) bool { return s != kgo.AckRenew }):
		return nil, verifiableShareParser().Fail("--ack-pattern must contain at least one non-RENEW type; a pattern of only 'renew' would re-deliver every record indefinitely without ever resolving it")
	}
	return pattern, nil
}

// setShareReset sets where a share group begins that has no offsets yet.
func setShareReset(ctx context.Context, env command.Env, props client.Properties, group, strategy string) error {
	a, err := client.NewAdmin(toolclient.AdminLog(env), props, "adminclient-1")
	if err != nil {
		return err
	}
	defer a.Close()
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Value, c.Op = "share.auto.offset.reset", &strategy, kmsg.IncrementalAlterConfigOpSet
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.Configs = kmsg.ConfigResourceTypeGroupConfig, group, append(r.Configs, c)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](ctx, a, "incrementalAlterConfigs", req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if e := javacompat.BrokerError(r.ErrorCode, r.ErrorMessage); e != nil {
			return javacompat.ExecutionException(e)
		}
	}
	return nil
}

// A counter is what the callbacks have counted.
type counter struct {
	mu sync.Mutex // guards n
	n  int64
}

func (c *counter) add(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n += n
}

func (c *counter) acknowledged() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.n
}

// A verifiableShareConsumer reads a topic as a member of a share group, and counts what it has acknowledged.
type verifiableShareConsumer struct {
	*eventWriter
	cl      *client.Consumer
	verbose bool
	most    int64
	count   counter
	pattern []kgo.AckStatus // nil: every record is accepted

	mu    sync.Mutex                 // guards acked
	acked map[string]map[int32][]ack // acknowledgements that are sent and not yet reported, by topic and partition
}

type ack struct {
	offset int64
	status kgo.AckStatus
}

// received acknowledges what a poll brought. Java's consumer delivers a renewed record again, so each round takes the records
// that the last one renewed, with the next entry of the pattern.
func (s *verifiableShareConsumer) received(ctx context.Context, fetches kgo.Fetches) {
	var partitions [][]*kgo.Record
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			partitions = append(partitions, p.Records)
		}
	})
	for round := int64(0); len(partitions) > 0 && ctx.Err() == nil; round++ {
		partitions = s.acknowledge(partitions, round)
		flush, cancel := context.WithTimeout(ctx, client.CloseTimeout)
		_ = s.cl.FlushAcks(flush) // each failure reaches the callback
		cancel()
	}
}

func (s *verifiableShareConsumer) acknowledge(partitions [][]*kgo.Record, round int64) (renewed [][]*kgo.Record) {
	status := func(r *kgo.Record) kgo.AckStatus {
		if s.pattern == nil {
			return kgo.AckAccept
		}
		return s.pattern[(r.Offset+round)%int64(len(s.pattern))]
	}
	summaries, count := []object{}, 0
	s.mu.Lock()
	for _, records := range partitions {
		topic, partition := records[0].Topic, records[0].Partition
		if s.acked[topic] == nil {
			s.acked[topic] = map[int32][]ack{}
		}
		offsets := make([]int64, len(records))
		for i, r := range records {
			offsets[i] = r.Offset
			s.acked[topic][partition] = append(s.acked[topic][partition], ack{r.Offset, status(r)})
			if s.verbose {
				s.write("record_data", field{"key", nullable(r.Key)}, field{"value", nullable(r.Value)}, field{"topic", r.Topic}, field{"partition", r.Partition}, field{"offset", r.Offset})
			}
		}
		count += len(records)
		summaries = append(summaries, object{{"topic", topic}, {"partition", partition}, {"count", len(offsets)}, {"offsets", offsets}})
	}
	s.mu.Unlock()
	s.write("records_consumed", field{"count", count}, field{"partitions", summaries})
	for _, records := range partitions {
		var again []*kgo.Record
		for _, r := range records {
			r.Ack(status(r))
			if status(r) == kgo.AckRenew {
				again = append(again, r)
			}
		}
		if again != nil {
			renewed = append(renewed, again)
		}
	}
	return renewed
}

// acknowledged receives the brokers' responses to acknowledgements.
func (s *verifiableShareConsumer) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var n int64
	var failed error
	summaries, counts := []object{}, map[kgo.AckStatus]int{}
	for _, r := range results {
		var offsets []int64
		for _, a := range s.acked[r.Topic][r.Partition] {
			offsets = append(offsets, a.offset)
			counts[a.status]++
		}
		if r.Err != nil {
			failed = r.Err
		}
		if len(offsets) == 0 {
			continue
		}
		delete(s.acked[r.Topic], r.Partition)
		n += int64(len(offsets))
		summaries = append(summaries, object{{"topic", r.Topic}, {"partition", r.Partition}, {"count", len(offsets)}, {"offsets", offsets}})
	}
	if n == 0 && failed == nil {
		return
	}
	fields := []field{{"count", n}, {"partitions", summaries}, {"success", failed == nil}}
	if failed != nil {
		fields = append(fields, field{"error", javacompat.AsException(failed).Text()})
	} else {
		s.count.add(n)
	}
	if failed == nil && s.pattern != nil {
		var byName object
		for _, name := range ackNames {
			if n := counts[ackStatuses[name]]; n > 0 {
				byName = append(byName, field{name, n})
			}
		}
		fields = append(fields, field{"ackTypeCounts", byName})
	}
	s.write("offsets_acknowledged", fields...)
}
