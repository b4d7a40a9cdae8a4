package console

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
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const (
	shareConsumerLogger = formatterPackage + "ConsoleShareConsumer"
	// shareGroupDefault is the group id if none is given.
	shareGroupDefault = "console-share-consumer"
)

var shareConsumerPurpose = jopt.Purpose{
	Help:        "Print the records of a topic as a member of a share group.",
	NoArguments: "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.",
}

func consoleShareParser() *jopt.Parser {
	return jopt.New(append(consumerOptions(),
		jopt.Option{Name: "consumer-config", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "Deprecated name of --command-config."},
		jopt.Option{Name: "formatter", Arg: jopt.RequiredArg, ArgName: "class", Default: formatterPackage + "DefaultMessageFormatter",
			Help: "How to print records: DefaultMessageFormatter, LoggingMessageFormatter, NoOpMessageFormatter or one of " +
				"Kafka's formatters for internal topics, by full class name. Custom Java classes cannot be loaded."},
		jopt.Option{Name: "property", Arg: jopt.RequiredArg, ArgName: "key=value", Help: "Deprecated name of --formatter-property."},
		jopt.Option{Name: "formatter-property", Arg: jopt.RequiredArg, ArgName: "key=value",
			Help: formatterPropertyHelp + "\nprint.delivery=true adds the delivery count."},
		jopt.Option{Name: "timeout-ms", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "timeout_ms",
			Help: "Exit after this many milliseconds without a record. By default, wait without limit."},
		jopt.Option{Name: "reject",
			Help: "Reject each record after printing it, so that it is not delivered again. By default, accept it."},
		jopt.Option{Name: "release", Help: "Release each record after printing it, so that it can be delivered again."},
		jopt.Option{Name: "reject-message-on-error", Help: "Reject a record that cannot be formatted and go on, instead of exiting."},
		jopt.Option{Name: "enable-systest-events", Help: "Print shutdown_complete on exit, for test harnesses."},
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "group",
			Help: "The share group to join. By default, " + shareGroupDefault + "."},
	)...)
}

// consoleShareOptions is a command line that was accepted.
type consoleShareOptions struct {
	topic, group string
	props        client.Properties
	formatter    formatter
	most         int64 // messages; -1: without end
	timeout      time.Duration
	ack          kgo.AckStatus // for each printed record
	rejectErrors bool
	events       bool
}

func parseConsoleShare(env command.Env, args []string) (*consoleShareOptions, error) {
	parser := consoleShareParser()
	set, err := parser.ParseCommandOrUsage(env, args, shareConsumerPurpose)
	if err != nil {
		return nil, err
	}
	if err := set.Require("topic", "bootstrap-server"); err != nil {
		return nil, err
	}
	if set.Has("reject") && set.Has("release") {
		return nil, parser.Usage("At most one of --reject and --release may be specified.")
	}
	o := &consoleShareOptions{most: -1, timeout: forever, ack: kgo.AckAccept, rejectErrors: set.Has("reject-message-on-error"), events: set.Has("enable-systest-events")}
	switch {
	case set.Has("reject"):
		o.ack = kgo.AckReject
	case set.Has("release"):
		o.ack = kgo.AckRelease
	}
	if o.topic, _, err = set.Text("topic"); err != nil {
		return nil, err
	}
	used, err := renamed(set, env, "Options --%[2]s and --%[1]s cannot be specified together.",
		"Option --%s is deprecated and will be removed in a future version. Use --%s instead.",
		renamedOption{"command-property", "consumer-property"}, renamedOption{"command-config", "consumer-config"})
	if err != nil {
		return nil, err
	}
	if o.props, err = toolclient.PropertiesFromFlag(set, used["command-config"]); err != nil {
		return nil, err
	}
	given := client.Properties{}
	given.AddPairs(set.All(used["command-property"]))
	if err := o.parseGroup(set, given); err != nil {
		return nil, err
	}
	for key, value := range given {
		o.props[key] = value
	}
	if o.props["bootstrap.servers"], _, err = set.Text("bootstrap-server"); err != nil {
		return nil, err
	}
	delete(o.props, "auto.offset.reset") // a config of the group, not of a member
	var console consoleConsumerOptions
	if err := console.parseFormatter(env, set); err != nil {
		return nil, err
	}
	o.formatter = console.formatter
	if most, ok, err := set.Number("max-messages"); err != nil {
		return nil, err
	} else if ok {
		o.most = most
	}
	if timeout, ok, err := set.Number("timeout-ms"); err != nil {
		return nil, err
	} else if ok && timeout >= 0 {
		o.timeout = time.Duration(timeout) * time.Millisecond
	}
	return o, nil
}

// parseGroup reads the group id. It may be given in three places, which must agree.
func (o *consoleShareOptions) parseGroup(set *jopt.OptionSet, given client.Properties) error {
	group, ok, err := set.Text("group")
	if err != nil {
		return err
	}
	var named []string
	for _, id := range []struct {
		text string
		ok   bool
	}{{group, ok}, {o.props["group.id"], o.props.Has("group.id")}, {given["group.id"], given.Has("group.id")}} {
		if quoted := "'" + id.text + "'"; id.ok && !slices.Contains(named, quoted) {
			named = append(named, quoted)
			o.group = id.text
		}
	}
	slices.Sort(named)
	switch len(named) {
	case 0:
		o.group = shareGroupDefault
	case 1:
	default:
		return set.Parser.Usage("The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer-config') do not match. Detected group ids: %s", strings.Join(named, ", "))
	}
	return nil
}

// ShareConsumer is kafka-console-share-consumer.
func ShareConsumer(env command.Env, args []string) int {
	ctx := context.Background()
	o, err := parseConsoleShare(env, args)
	if err != nil {
		return jopt.ExitUncaught(env, err)
	}
	code, err := consumeShare(ctx, env, o)
	if err != nil {
		javacompat.LogLine(env.Stderr, "ERROR", "Unknown error when running consumer: ", shareConsumerLogger, javacompat.AsException(err))
		code = 1
	}
	if o.events {
		fmt.Fprintln(env.Stdout, "shutdown_complete")
	}
	return code
}

// consumeShare runs a member and closes it. An error means that it could not be created, or that a record could not be formatted.
func consumeShare(ctx context.Context, env command.Env, o *consoleShareOptions) (code int, err error) {
	config, err := o.props.ConsumerConfig(toolclient.ShareConsumerLog(env, o.group), "console-share-consumer")
	if err != nil {
		return 1, err
	}
	cl, err := config.NewShareConsumer(o.group, o.topic)
	if err != nil {
		return 1, javacompat.Throw(javacompat.KafkaException, "Failed to construct Kafka share consumer").CausedBy(err)
	}
	c := &consolePrinter{
		env: env, cl: cl, formatter: o.formatter, logger: shareConsumerLogger, most: o.most, perPoll: client.MaxPollRecords, timeout: o.timeout,
		fatal: func(fetches kgo.Fetches) error { return cl.ShareFetchFatal(fetches, o.group) },
		done: func(r *kgo.Record, refused bool) {
			switch {
			case !refused:
				r.Ack(o.ack)
			case o.rejectErrors:
				r.Ack(kgo.AckReject)
			}
		},
	}
	c.taken = func(fetches kgo.Fetches) {
		if c.most >= 0 && c.count+int64(fetches.NumRecords()) >= c.most {
			// Acknowledgements go out with the next fetch. Its response would deliver the released records again, and they would be
			// released unseen, which would raise their delivery count.
			cl.PauseFetchTopics(o.topic)
		}
	}
	if o.rejectErrors {
		c.goOn = "rejecting"
	}
	ctx, end := command.UntilInterrupted(ctx, env)
	if e := client.CheckLogin(ctx, cl.Client); e != nil {
		c.terminate(e)
	} else {
		err = c.run(ctx)
	}
	sig := end()
	cl.Close()
	fmt.Fprintf(env.Stderr, "Processed a total of %d messages\n", c.count)
	if sig != nil {
		return command.SignalCode(sig), nil
	}
	return 0, err
}
