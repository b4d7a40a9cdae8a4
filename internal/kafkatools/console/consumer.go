package console

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const (
	consumerLogger = formatterPackage + "ConsoleConsumer"
	// protocolNotice is what Java's consumer logs when it subscribes with the classic protocol.
	protocolNotice = "The consumer rebalance protocol (KIP-848) is production-ready! Set group.protocol=consumer to try it out. See https://kafka.apache.org/documentation/#consumer_rebalance_protocol"
	// pollMost is how many records are taken from the client at once.
	pollMost = 10000
)

// Consumer is kafka-console-consumer.
func Consumer(env command.Env, args []string) int {
	ctx := context.Background()
	o, err := parseConsoleConsumer(env, args)
	if err != nil {
		if code, ended := jopt.ExitOnUsage(env, err); ended {
			return code
		}
		fmt.Fprintf(env.Stderr, "Exception in thread \"main\" %s\n", javacompat.AsException(err).Trace())
		return 1
	}
	code, err := consume(ctx, env, o)
	if err != nil {
		javacompat.LogLine(env.Stderr, "ERROR", "Unknown error when running consumer: ", consumerLogger, javacompat.AsException(err))
		code = 1
	}
	if o.events {
		fmt.Fprintln(env.Stdout, "shutdown_complete")
	}
	return code
}

// consume runs a consumer and closes it. An error means that it could not be created, or that a record could not be formatted.
func consume(ctx context.Context, env command.Env, o *consoleConsumerOptions) (code int, err error) {
	config, err := o.props.ConsumerConfig(toolclient.ConsumerLog(env), "console-consumer")
	if err != nil {
		return 1, err
	}
	opts, err := o.subscription(config)
	if err != nil {
		return 1, err
	}
	cl, err := config.NewConsumer(opts...)
	if err != nil {
		return 1, javacompat.Throw(javacompat.KafkaException, "Failed to construct kafka consumer").CausedBy(err)
	}
	if o.partition < 0 && config.Protocol == "classic" {
		fmt.Fprintln(env.Stderr, protocolNotice)
	}
	c := &consolePrinter{
		env: env, cl: cl, formatter: o.formatter, logger: consumerLogger, most: o.most, perPoll: pollMost, timeout: o.timeout,
		fatal: func(fetches kgo.Fetches) error { return client.FetchFatal(o.group, fetches) },
		taken: func(kgo.Fetches) {},
		done: func(r *kgo.Record, _ bool) {
			if o.group != "" {
				cl.MarkCommitRecords(r)
			}
		},
	}
	if o.skipErrors {
		c.goOn = "skipping"
	}
	ctx, end := command.UntilInterrupted(ctx, env)
	if config.ResetNone && o.group == "" && o.partition < 0 {
		c.terminate(javacompat.Throw("org.apache.kafka.clients.consumer.NoOffsetForPartitionException", "Undefined offset with no reset policy for partitions of ["+o.topic+"]"))
	} else if e := client.CheckLogin(ctx, cl.Client); e != nil {
		c.terminate(e)
	} else {
		err = c.run(ctx)
	}
	sig := end()
	if err := cl.CommitAndClose(client.CloseTimeout); err != nil {
		javacompat.LogLine(env.Stderr, "ERROR", "The offsets could not be committed: ", consumerLogger, javacompat.AsException(err))
	}
	fmt.Fprintf(env.Stderr, "Processed a total of %d messages\n", c.count)
	if sig != nil {
		return command.SignalCode(sig), nil
	}
	return 0, err
}

// subscription returns what to read and from where: one partition, or all partitions of topics, with or without a group. Java's tool
// invents a group if none is named. This one does not: the same records arrive sooner, and no group is left behind on the broker.
func (o *consoleConsumerOptions) subscription(config *client.ConsumerConfig) ([]kgo.Opt, error) {
	if o.partition >= 0 {
		return []kgo.Opt{
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{o.topic: {int32(o.partition): o.offset}}),
			kgo.ConsumeResetOffset(config.Reset),
		}, nil
	}
	opts := []kgo.Opt{kgo.ConsumeStartOffset(config.Reset), kgo.ConsumeResetOffset(config.Reset)}
	if o.include == "" {
		opts = append(opts, kgo.ConsumeTopics(o.topic))
	} else {
		re, err := javacompat.CompilePattern(o.include)
		if err != nil {
			return nil, javacompat.Throw("java.util.regex.PatternSyntaxException", err.Error())
		}
		opts = append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics(re.String()),
			kgo.ConsumeExcludeTopics("^__consumer_offsets$", "^__transaction_state$", "^__share_group_state$"))
	}
	if o.group != "" {
		opts = append(opts, config.GroupOptions(o.group)...)
	}
	return opts, nil
}

// forever is a timeout that never expires.
const forever = time.Duration(math.MaxInt64 / 2)
