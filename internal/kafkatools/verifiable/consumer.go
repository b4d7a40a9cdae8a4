package verifiable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const assignorPackage = "org.apache.kafka.clients.consumer."

func verifiableConsumerParser() *argparse.Parser {
	return &argparse.Parser{
		Prog:         "verifiable-consumer",
		Description:  "Read a topic in a group and print each assignment, poll and commit as a line of JSON, for tests.",
		ShowDefaults: true,
		Arguments: []*argparse.Argument{
			{Flags: []string{"--topic"}, Metavar: "TOPIC", Required: true, Help: "The topic to read."},
			{Flags: []string{"--group-protocol"}, Default: "classic", Metavar: "GROUP-PROTOCOL", Help: "classic or consumer."},
			{Flags: []string{"--group-remote-assignor"}, Metavar: "GROUP-REMOTE-ASSIGNOR",
				Help: "Accepted and ignored: the broker chooses the assignor."},
			{Flags: []string{"--group-id"}, Metavar: "GROUP-ID", Required: true, Help: "The group to join."},
			{Flags: []string{"--group-instance-id"}, Metavar: "GROUP-INSTANCE-ID", Help: "Join as a static member with this id."},
			{Flags: []string{"--max-messages"}, Metavar: "MAX-MESSAGES", Type: "Integer", Default: "-1",
				Help: "Exit after this many records; -1 runs until interrupted."},
			{Flags: []string{"--session-timeout"}, Type: "Integer", Metavar: "TIMEOUT-MS",
				Help: "With the classic protocol: session.timeout.ms, in milliseconds."},
			{Flags: []string{"--verbose"}, Action: argparse.StoreTrue, Default: "false", Help: "Print an event for each record too."},
			{Flags: []string{"--enable-autocommit"}, Action: argparse.StoreTrue, Default: "false",
				Help: "Commit in the background, instead of after each poll."},
			{Flags: []string{"--close-timeout"}, Type: "Integer", Metavar: "CLOSE-TIMEOUT-MS", Default: "30000",
				Help: "Milliseconds allowed for leaving the group."},
			{Flags: []string{"--reset-policy"}, Metavar: "RESET-POLICY", Default: "earliest",
				Help: "Where to start without a committed offset: earliest, latest, or none to fail."},
			{Flags: []string{"--assignment-strategy"}, Metavar: "ASSIGNMENT-STRATEGY", Default: assignorPackage + "RangeAssignor",
				Help: "With the classic protocol: RangeAssignor, RoundRobinAssignor, StickyAssignor or CooperativeStickyAssignor, " +
					"by full class name, separated by commas."},
			{Flags: []string{"--consumer.config"}, Metavar: "CONFIG-FILE", Help: "Deprecated name of --command-config."},
			{Flags: []string{"--command-config"}, Metavar: "CONFIG-FILE", Help: toolclient.ConfigHelp + " Options override it."},
			verifiableConnection(),
		},
	}
}

// Consumer is kafka-verifiable-consumer.
func Consumer(env command.Env, args []string) int {
	ctx := context.Background()
	return runVerifiable(env, args, verifiableConsumerParser(), "consumer.config", func(values *argparse.Values, props client.Properties) (int, error) {
		c := &verifiableConsumer{eventWriter: eventWriter{env: env}, topic: values.Text("topic"), verbose: values.Has("verbose"), autoCommit: values.Has("enable-autocommit"),
			started: make(chan struct{})}
		c.most, _ = values.Number("max-messages")
		ms, _ := values.Number("close-timeout")
		c.closeTimeout = time.Duration(ms) * time.Millisecond
		if ms < 0 {
			return 1, javacompat.Throw(javacompat.IllegalArgument, "The timeout cannot be negative.")
		}
		if err := c.connect(values, props); err != nil {
			return 1, err
		}
		return c.run(ctx)
	})
}

// connect creates the client. The command line overrides the config file.
func (c *verifiableConsumer) connect(values *argparse.Values, props client.Properties) error {
	protocol := values.Text("group-protocol")
	if up := strings.ToUpper(protocol); up != "CLASSIC" && up != "CONSUMER" {
		return javacompat.Throw(javacompat.IllegalArgument, "No enum constant org.apache.kafka.clients.consumer.GroupProtocol."+up)
	}
	for key, value := range map[string]string{"group.protocol": strings.ToLower(protocol), "group.instance.id": values.Text("group-instance-id"), "bootstrap.servers": values.Text("bootstrap-server"),
		"auto.offset.reset": values.Text("reset-policy"), "session.timeout.ms": values.Text("session-timeout")} {
		if value != "" {
			props[key] = value
		}
	}
	props["enable.auto.commit"] = fmt.Sprint(c.autoCommit)
	group := values.Text("group-id")
	c.group = group
	config, err := props.ConsumerConfig(toolclient.ConsumerLog(c.env), "consumer-"+group+"-1")
	if err != nil {
		return err
	}
	opts := config.GroupOptions(group)
	if config.Protocol == "classic" {
		balancers, err := assignors(values.Text("assignment-strategy"))
		if err != nil {
			return err
		}
		opts = append(opts, client.JavaAssignors(balancers...))
	}
	if c.autoCommit {
		opts = append(opts, kgo.AutoCommitMarks())
	}
	opts = append(opts, kgo.ConsumeTopics(c.topic), kgo.ConsumeStartOffset(config.Reset), kgo.ConsumeResetOffset(config.Reset), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, all map[string][]int32) {
			c.partitions("partitions_assigned", all)
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, all map[string][]int32) {
			c.partitions("partitions_revoked", all)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, all map[string][]int32) {
			c.partitions("partitions_revoked", all)
		}))
	c.cl, err = config.NewConsumer(opts...)
	if err != nil {
		return javacompat.Throw(javacompat.KafkaException, "Failed to construct kafka consumer").CausedBy(err)
	}
	return nil
}

// assignors returns the assignors for a list of Java class names.
func assignors(classes string) ([]kgo.GroupBalancer, error) {
	var all []kgo.GroupBalancer
	for class := range strings.SplitSeq(classes, ",") {
		switch strings.TrimSpace(class) {
		case assignorPackage + "RangeAssignor":
			all = append(all, kgo.RangeBalancer())
		case assignorPackage + "RoundRobinAssignor":
			all = append(all, kgo.RoundRobinBalancer())
		case assignorPackage + "StickyAssignor":
			all = append(all, kgo.StickyBalancer())
		case assignorPackage + "CooperativeStickyAssignor":
			all = append(all, kgo.CooperativeStickyBalancer())
		default:
			return nil, javacompat.Throw(javacompat.KafkaException, "Failed to construct kafka consumer").CausedBy(javacompat.Throw(javacompat.KafkaException, strings.TrimSpace(class)+" ClassNotFoundException exception occurred"))
		}
	}
	return all, nil
}

// A verifiableConsumer reads a topic as a member of a group. Its callbacks run while it polls, or when it leaves.
type verifiableConsumer struct {
	eventWriter
	cl           *client.Consumer
	topic        string
	group        string
	most         int64 // -1: until a signal
	count        int64
	verbose      bool
	autoCommit   bool
	closeTimeout time.Duration
	started      chan struct{} // closed once startup_complete is written; the client joins earlier, and its assignment must wait
}

// partitions reports assigned or revoked partitions. An empty revocation is not reported.
func (c *verifiableConsumer) partitions(name string, all map[string][]int32) {
	<-c.started
	list := []object{}
	for topic, partitions := range all {
		for _, p := range partitions {
			list = append(list, object{{"topic", topic}, {"partition", p}})
		}
	}
	slices.SortFunc(list, func(a, b object) int { return int(a[1].value.(int32) - b[1].value.(int32)) })
	c.write(name, field{"partitions", list})
}

func (c *verifiableConsumer) start() {
	c.write("startup_complete")
	close(c.started)
}

func (c *verifiableConsumer) run(ctx context.Context) (int, error) {
	ctx, end := command.UntilInterrupted(ctx, c.env)
	c.start()
	failed := client.CheckLogin(ctx, c.cl.Client)
	for (c.most < 0 || c.count < c.most) && ctx.Err() == nil && failed == nil {
		fetches := c.cl.PollRecords(ctx, client.MaxPollRecords)
		failed = client.FetchFatal(c.group, fetches)
		if fetches.NumRecords() > 0 {
			c.received(ctx, fetches)
		}
		c.cl.AllowRebalance()
	}
	sig := end()
	// Only --enable-autocommit marks offsets. As in Kafka, the failure of such a commit is logged, and is no event.
	if err := c.cl.CommitAndClose(c.closeTimeout); err != nil {
		javacompat.LogLine(c.env.Stderr, "WARN", "Auto-commit of offsets failed: "+err.Error(),
			"org.apache.kafka.clients.consumer.internals.ConsumerCoordinator", nil)
	}
	if failed != nil {
		javacompat.LogLine(c.env.Stderr, "ERROR", "Error during processing, terminating consumer process: ",
			"org.apache.kafka.tools.VerifiableConsumer", javacompat.AsException(failed))
	}
	c.write("shutdown_complete")
	c.write("shutdown_requested") // Java's shutdown hook prints this
	if sig != nil {
		return command.SignalCode(sig), nil
	}
	return 0, nil
}

// received reports and commits the records of one poll, up to the requested number.
func (c *verifiableConsumer) received(ctx context.Context, fetches kgo.Fetches) {
	summaries := []object{}
	commits := map[string]map[int32]kgo.EpochOffset{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		records := p.Records
		if c.most >= 0 && c.count+int64(len(records)) > c.most {
			records = records[:c.most-c.count]
		}
		if len(records) == 0 {
			return
		}
		first, last := records[0], records[len(records)-1]
		if commits[p.Topic] == nil {
			commits[p.Topic] = map[int32]kgo.EpochOffset{}
		}
		commits[p.Topic][p.Partition] = kgo.EpochOffset{Epoch: -1, Offset: last.Offset + 1}
		summaries = append(summaries, object{{"topic", p.Topic}, {"partition", p.Partition}, {"count", len(records)}, {"minOffset", first.Offset}, {"maxOffset", last.Offset}})
		if c.verbose {
			for _, r := range records {
				c.write("record_data", field{"key", nullable(r.Key)}, field{"value", nullable(r.Value)}, field{"topic", r.Topic}, field{"partition", r.Partition}, field{"offset", r.Offset})
			}
		}
		if c.autoCommit {
			c.cl.MarkCommitRecords(records...)
		}
		c.count += int64(len(records))
	})
	c.write("records_consumed", field{"count", fetches.NumRecords()}, field{"partitions", summaries})
	if !c.autoCommit {
		c.commit(ctx, commits)
	}
}

func (c *verifiableConsumer) commit(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset) {
	list := []object{}
	for topic, partitions := range offsets {
		for p, at := range partitions {
			list = append(list, object{{"topic", topic}, {"partition", p}, {"offset", at.Offset}})
		}
	}
	slices.SortFunc(list, func(a, b object) int { return int(a[1].value.(int32) - b[1].value.(int32)) })
	failed := client.CommitOffsets(ctx, c.cl.Client, offsets)
	fields := []field{{"offsets", list}, {"success", failed == nil}}
	if failed != nil {
		fields = append(fields, field{"error", javacompat.AsException(failed).Text()})
	}
	c.write("offsets_committed", fields...)
}
