package perf

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var e2eLatencyPurpose = jopt.Purpose{
	Help:        "Send one record at a time and report how long each takes to reach a consumer.",
	NoArguments: "This tool measures end-to-end latency in Kafka by sending messages and timing their reception.",
}

// e2eTimeout is how long a record may take to come back.
const e2eTimeout = 60 * time.Second

func e2eLatencyParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ServerHelp + " Required."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic-name",
			Help: "The topic to use; a missing one is created with one partition and one replica. Required."},
		jopt.Option{Name: "num-records", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "count",
			Help: "How many round trips to time. Required."},
		jopt.Option{Name: "producer-acks", Arg: jopt.RequiredArg, ArgName: "producer-acks",
			Help: "1 waits for the leader, all for the in-sync replicas. Required."},
		jopt.Option{Name: "record-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "bytes",
			Help: "Bytes in each value. Required."},
		jopt.Option{Name: "record-key-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "bytes", Default: "0",
			Help: "Bytes in each key; 0 sends no key."},
		jopt.Option{Name: "record-header-key-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "bytes", Default: "0",
			Help: "Bytes in each header's key."},
		jopt.Option{Name: "record-header-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "bytes", Default: "0",
			Help: "Bytes in each header's value; -1 sends null."},
		jopt.Option{Name: "num-headers", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "count", Default: "0",
			Help: "Headers on each record."},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: toolclient.ConfigHelp},
	)
}

// e2ePositions are the options that the old command line gives by position.
var e2ePositions = []string{"--bootstrap-server", "--topic", "--num-records", "--producer-acks", "--record-size", "--command-config"}

// E2ELatency is kafka-e2e-latency.
func E2ELatency(env command.Env, args []string) int {
	ctx := context.Background()
	return jopt.Exit(env, e2eLatency(ctx, env, args))
}

// e2eArgs converts the old command line to options. Kafka treats --help as the old form, by mistake.
func e2eArgs(env command.Env, args []string) ([]string, error) {
	if len(args) == 0 || slices.ContainsFunc(args, func(word string) bool {
		return strings.HasPrefix(word, "--") && word != "--help" && word != "--version"
	}) {
		return args, nil
	}
	if len(args) != 5 && len(args) != 6 {
		fmt.Fprintf(env.Stderr, "Invalid number of arguments. Expected 5 or 6 positional arguments, but got %d. Usage: bootstrap-server topic num-records producer-acks record-size [optional] command-config\n", len(args))
		return nil, &command.ExitError{Code: 1}
	}
	fmt.Fprintln(env.Stdout, "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use named arguments instead: "+strings.Join(e2ePositions, ", "))
	var named []string
	for i, word := range args {
		named = append(named, e2ePositions[i], word)
	}
	return named, nil
}

// e2eSizes are the numbers of the command line, in its order.
type e2eSizes struct{ records, value, key, headerKey, header, headers int64 }

func parseE2ELatency(env command.Env, args []string) (*jopt.OptionSet, *e2eSizes, error) {
	args, err := e2eArgs(env, args)
	if err != nil {
		return nil, nil, err
	}
	parser := e2eLatencyParser()
	set, err := parser.ParseCommandOrUsage(env, args, e2eLatencyPurpose)
	if err != nil {
		return nil, nil, err
	}
	if err := set.Require("bootstrap-server", "topic", "num-records", "producer-acks", "record-size"); err != nil {
		return nil, nil, err
	}
	acks, _, err := set.Text("producer-acks")
	if err != nil {
		return nil, nil, err
	}
	if acks != "1" && acks != "all" {
		return nil, nil, parser.Usage("Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please use '1' or 'all'.")
	}
	sizes := &e2eSizes{}
	for _, n := range []struct {
		option string
		to     *int64
		least  int64
		must   string
	}{
		{"num-records", &sizes.records, 1, "a positive integer."},
		{"record-size", &sizes.value, 0, "a non-negative integer."},
		{"record-key-size", &sizes.key, 0, "a non-negative integer."},
		{"record-header-key-size", &sizes.headerKey, 0, "a non-negative integer."},
		{"record-header-size", &sizes.header, -1, "a non-negative integer or -1 for null header value."},
		{"num-headers", &sizes.headers, 0, "a non-negative integer."},
	} {
		if *n.to, _, err = set.Number(n.option); err != nil {
			return nil, nil, err
		}
		if *n.to < n.least {
			return nil, nil, parser.Usage("Value for --%s must be %s", n.option, n.must)
		}
	}
	return set, sizes, nil
}

func e2eLatency(ctx context.Context, env command.Env, args []string) error {
	set, sizes, err := parseE2ELatency(env, args)
	if err != nil {
		return err
	}
	props, err := toolclient.PropertiesFromFlag(set, "command-config")
	if err != nil {
		return err
	}
	props["bootstrap.servers"], _, _ = set.Text("bootstrap-server")
	topic, _, err := set.Text("topic")
	if err != nil {
		return err
	}
	partitions, err := e2eTopic(ctx, env, props, topic)
	if err != nil {
		return err
	}
	props["auto.offset.reset"] = "latest"
	props["linger.ms"] = "0"
	props["acks"], _, _ = set.Text("producer-acks")
	consumer, err := props.ConsumerConfig(toolclient.ConsumerLog(env), "e2e-latency")
	if err != nil {
		return err
	}
	producer, err := props.ProducerConfig(toolclient.ProducerLog(env), "e2e-latency")
	if err != nil {
		return err
	}
	ends := map[int32]kgo.Offset{}
	for p, offset := range partitions {
		ends[p] = kgo.NewOffset().At(offset)
	}
	reader, err := kgo.NewClient(append(slices.Concat(consumer.Options, client.FetchBudgetOptions()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: ends}))...)
	if err != nil {
		return javacompat.Throw(javacompat.KafkaException, "Failed to construct kafka consumer").CausedBy(err)
	}
	defer reader.Close()
	writer, err := producer.NewClient()
	if err != nil {
		return err
	}
	defer writer.Close()
	return e2eMeasure(ctx, env, writer, reader, topic, sizes)
}

// e2eTopic creates the topic if it is missing, and returns its end offsets.
func e2eTopic(ctx context.Context, env command.Env, props client.Properties, topic string) (map[int32]int64, error) {
	admin, err := client.NewAdmin(toolclient.AdminLog(env), props, "adminclient-1")
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	meta, err := admin.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	if !slices.ContainsFunc(meta.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == topic }) {
		fmt.Fprintf(env.Stdout, "Topic \"%s\" does not exist. Will create topic with 1 partition(s) and replication factor = 1\n", topic)
		req := kmsg.NewPtrCreateTopicsRequest()
		req.TimeoutMillis = admin.TimeoutMillis()
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = topic, 1, 1
		req.Topics = append(req.Topics, t)
		resp, err := client.Call[*kmsg.CreateTopicsResponse](ctx, admin, "createTopics", req)
		if err == nil {
			for _, t := range resp.Topics {
				err = client.BrokerError(t.ErrorCode, t.ErrorMessage)
			}
		}
		if err != nil {
			fmt.Fprintf(env.Stdout, "Creation of topic %s failed\n", topic)
			return nil, javacompat.ExecutionException(err)
		}
	}
	partitions, err := partitionsOfTopic(ctx, admin, topic)
	if err != nil {
		return nil, err
	}
	const latest = -1
	ends, err := admin.ListOffsets(ctx, partitions, latest)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	found := map[int32]int64{}
	for at, offset := range ends {
		found[at.Partition] = offset
	}
	return found, nil
}

// partitionsOfTopic waits until a new topic is in the metadata.
func partitionsOfTopic(ctx context.Context, a *client.Admin, topic string) (found []client.TopicPartition, _ error) {
	var cause error
	err := client.Retry{Every: 20 * time.Millisecond, Until: time.Now().Add(a.APITimeout)}.Do(ctx, func() error {
		meta, err := a.Metadata(ctx, "topicMetadata", []string{topic})
		if err != nil {
			return err
		}
		found, cause = nil, client.NoBrokerError("topicMetadata")
		for _, t := range meta.Topics {
			for _, p := range t.Partitions {
				if p.Leader >= 0 {
					found = append(found, client.TopicPartition{Topic: topic, Partition: p.Partition})
				}
			}
			if len(found) > 0 && len(found) == len(t.Partitions) {
				return nil
			}
			if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
				cause = e
			}
		}
		return client.Transient(cause)
	})
	if client.IsTransient(err) {
		err = cause
	}
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	return found, nil
}

// e2eMeasure sends a record and waits for it, over and over.
func e2eMeasure(ctx context.Context, env command.Env, writer, reader *kgo.Client, topic string, sizes *e2eSizes) error {
	random := rand.New(rand.NewPCG(0, 0))
	letters := func(n int64) []byte {
		text := make([]byte, n)
		for i := range text {
			text[i] = 'A' + byte(random.IntN(26))
		}
		return text
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var took []int64 // milliseconds
	total := time.Duration(0)
	for i := range sizes.records {
		record := &kgo.Record{Topic: topic, Value: letters(sizes.value)}
		if sizes.key > 0 {
			record.Key = letters(sizes.key)
		}
		for range sizes.headers {
			h := kgo.RecordHeader{Key: string(letters(sizes.headerKey))}
			if sizes.header >= 0 {
				h.Value = letters(sizes.header)
			}
			record.Headers = append(record.Headers, h)
		}
		begun := time.Now()
		if err := writer.ProduceSync(ctx, record).FirstErr(); err != nil {
			return javacompat.ExecutionException(err)
		}
		got, err := e2eReceive(ctx, reader)
		if err != nil {
			return err
		}
		elapsed := time.Since(begun)
		if err := e2eCheck(record, got); err != nil {
			return err
		}
		if i%1000 == 0 {
			fmt.Fprintf(env.Stdout, "%d\t%s\n", i, javacompat.FormatFloat(float64(elapsed.Nanoseconds())/1e6, 64))
		}
		total += elapsed
		took = append(took, elapsed.Milliseconds())
	}
	fmt.Fprintf(env.Stdout, "Avg latency: %s ms\n", strconv.FormatFloat(float64(total.Nanoseconds())/1e6/float64(sizes.records), 'f', 4, 64))
	slices.Sort(took)
	at := func(share float64) int64 { return took[int(float64(len(took))*share)] }
	fmt.Fprintf(env.Stdout, "Percentiles: 50th = %d, 99th = %d, 99.9th = %d\n", at(0.5), at(0.99), at(0.999))
	return nil
}

// e2eReceive waits for one record.
func e2eReceive(ctx context.Context, reader *kgo.Client) (*kgo.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, e2eTimeout)
	defer cancel()
	for {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("poll() timed out before finding a result (timeout:[%dms])", e2eTimeout.Milliseconds()))
		}
		switch records := fetches.Records(); len(records) {
		case 0:
			if err := client.FetchFatal("", fetches); err != nil {
				return nil, err
			}
		case 1:
			return records[0], nil
		default:
			return nil, javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("Only one result was expected during this test. We found [%d]", len(records)))
		}
	}
}

// e2eCheck compares what was sent with what came back.
func e2eCheck(sent, got *kgo.Record) error {
	differs := func(format string, a ...any) error {
		return javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf(format, a...))
	}
	switch {
	case !bytes.Equal(sent.Value, got.Value):
		return differs("The message value read [%s] did not match the message value sent [%s]", got.Value, sent.Value)
	case sent.Key == nil && got.Key != nil:
		return differs("Expected null message key but received [%s]", got.Key)
	case sent.Key != nil && got.Key == nil:
		return differs("Expected message key but received null")
	case !bytes.Equal(sent.Key, got.Key):
		return differs("The message key read [%s] did not match the message key sent [%s]", got.Key, sent.Key)
	case len(sent.Headers) > 0 && len(got.Headers) == 0:
		return differs("Expected message headers but received none")
	case len(sent.Headers) != len(got.Headers):
		return differs("Header count mismatch between sent and received messages")
	}
	for i, h := range sent.Headers {
		if g := got.Headers[i]; g.Key != h.Key || !bytes.Equal(g.Value, h.Value) {
			return differs("The message header read [%s:%s] did not match the message header sent [%s:%s]", g.Key, g.Value, h.Key, h.Value)
		}
	}
	return nil
}
