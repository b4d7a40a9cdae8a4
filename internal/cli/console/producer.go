package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/cli/javacompat/jopt"
)

const (
	producerPurpose = "This tool helps to read data from standard input and publish it to Kafka."
	errorLogger     = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback"
	readerDefaults  = "\nDefault properties include:" +
		"\n parse.key=false\n parse.headers=false\n ignore.error=false\n key.separator=\\t\n headers.delimiter=\\t\n headers.separator=,\n headers.key.separator=:" +
		"\n null.marker=   When set, any fields (key, value and headers) equal to this will be replaced by null" +
		"\nDefault parsing pattern when:" +
		"\n parse.headers=true and parse.key=true:\n  \"h1:v1,h2:v2...\\tkey\\tvalue\"" +
		"\n parse.key=true:\n  \"key\\tvalue\"" +
		"\n parse.headers=true:\n  \"h1:v1,h2:v2...\\tvalue\""
	readerPropertyHelp = "A mechanism to pass user-defined properties in the form key=value to the message reader. This allows custom configuration for a user-defined message reader."
)

func consoleProducerParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic", Help: "REQUIRED: The topic name to produce messages to."},
		client.ServerOption("REQUIRED: The server(s) to connect to. The broker list string in the form HOST1:PORT1,HOST2:PORT2."),
		jopt.Option{Name: "sync", Help: "If set message send requests to the brokers are synchronously, one at a time as they arrive."},
		jopt.Option{Name: "compression-codec", Arg: jopt.OptionalArg, ArgName: "compression-codec", Help: "The compression codec: either 'none', 'gzip', 'snappy', 'lz4', or 'zstd'. If specified without value, then it defaults to 'gzip'"},
		jopt.Option{Name: "batch-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size", Default: "16384", Help: "The buffer size in bytes allocated for a partition. When records are received which are smaller than this size " +
			"the producer will attempt to optimistically group them together until this size is reached. This is the option to control batch.size in producer configs. " +
			"Please note that this option will be replaced if max-partition-memory-bytes is also set."},
		jopt.Option{Name: "message-send-max-retries", Arg: jopt.RequiredArg, Type: "Integer", Default: "3", Help: "Brokers can fail receiving the message for multiple reasons, and being unavailable transiently is just one of them. " +
			"This property specifies the number of retries before the producer give up and drop this message. This is the option to control `retries` in producer configs."},
		jopt.Option{Name: "retry-backoff-ms", Arg: jopt.RequiredArg, Type: "Long", Default: "100", Help: "Before each retry, the producer refreshes the metadata of relevant topics. " +
			"Since leader election takes a bit of time, this property specifies the amount of time that the producer waits before refreshing the metadata. This is the option to control `retry.backoff.ms` in producer configs."},
		jopt.Option{Name: "timeout", Arg: jopt.RequiredArg, Type: "Long", ArgName: "timeout_ms", Default: "1000", Help: "If set and the producer is running in asynchronous mode, this gives the maximum amount of time a message will queue awaiting sufficient batch size. " +
			"The value is given in ms. This is the option to control `linger.ms` in producer configs."},
		jopt.Option{Name: "request-required-acks", Arg: jopt.RequiredArg, ArgName: "request required acks", Default: "-1", Help: "The required `acks` of the producer requests"},
		jopt.Option{Name: "request-timeout-ms", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "request timeout ms", Default: "1500", Help: "The ack timeout of the producer requests. Value must be non-negative and non-zero."},
		jopt.Option{Name: "metadata-expiry-ms", Arg: jopt.RequiredArg, Type: "Long", ArgName: "metadata expiration interval", Default: "300000", Help: "The period of time in milliseconds after which we force a refresh of metadata even if we haven't seen any leadership changes. " +
			"This is the option to control `metadata.max.age.ms` in producer configs."},
		jopt.Option{Name: "max-block-ms", Arg: jopt.RequiredArg, Type: "Long", ArgName: "max block on send", Default: "60000", Help: "The max time that the producer will block for during a send request."},
		jopt.Option{Name: "max-memory-bytes", Arg: jopt.RequiredArg, Type: "Long", ArgName: "total memory in bytes", Default: "33554432", Help: "The total memory used by the producer to buffer records waiting to be sent to the server. " +
			"This is the option to control `buffer.memory` in producer configs."},
		jopt.Option{Name: "max-partition-memory-bytes", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "memory in bytes per partition", Default: "16384", Help: "(Deprecated) The buffer size in bytes allocated for a partition. When records are received which are smaller than this size " +
			"the producer will attempt to optimistically group them together until this size is reached. This is the option to control batch.size in producer configs. This option will be removed in Apache Kafka 5.0. Use --batch-size instead."},
		jopt.Option{Name: "line-reader", Arg: jopt.RequiredArg, ArgName: "reader_class", Default: lineReaderClass, Help: "The class name of the class to use for reading lines from standard in. By default each line is read as a separate message."},
		jopt.Option{Name: "socket-buffer-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size", Default: "102400", Help: "The size of the tcp RECV size. This is the option to control `send.buffer.bytes` in producer configs."},
		jopt.Option{Name: "property", Arg: jopt.RequiredArg, ArgName: "prop", Help: "(DEPRECATED) " + readerPropertyHelp + readerDefaults + "\n This option will be removed in a future version. Use --reader-property instead."},
		jopt.Option{Name: "reader-property", Arg: jopt.RequiredArg, ArgName: "prop", Help: readerPropertyHelp + readerDefaults},
		jopt.Option{Name: "reader-config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "Config properties file for the message reader. Note that [reader-property] takes precedence over this config."},
		jopt.Option{Name: "producer-property", Arg: jopt.RequiredArg, ArgName: "producer_prop", Help: "(DEPRECATED) Producer config properties in the form key=value. This option will be removed in a future version. Use --command-property instead."},
		jopt.Option{Name: "command-property", Arg: jopt.RequiredArg, ArgName: "producer_prop", Help: "Producer config properties in the form key=value."},
		jopt.Option{Name: "producer.config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "(DEPRECATED) Producer config properties file. Note that [command-property] takes precedence over this config. This option will be removed in a future version. Use --command-config instead."},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "Producer config properties file. Note that [command-property] takes precedence over this config."},
	)
}

// socketBufferFlag is the option that stands for the size of a socket's buffer.
const socketBufferFlag = "socket-buffer-size"

// producerFlags are the options that stand for a property, and the property.
var producerFlags = [][2]string{
	{"timeout", "linger.ms"}, {"request-required-acks", "acks"}, {"request-timeout-ms", "request.timeout.ms"}, {"message-send-max-retries", "retries"},
	{"retry-backoff-ms", "retry.backoff.ms"}, {socketBufferFlag, "send.buffer.bytes"}, {"max-memory-bytes", "buffer.memory"}, {"batch-size", "batch.size"},
	{"max-partition-memory-bytes", "batch.size"}, {"metadata-expiry-ms", "metadata.max.age.ms"}, {"max-block-ms", "max.block.ms"},
}

// renamedOption is an option that has an older name.
type renamedOption struct{ now, old string }

// renamed refuses both names of an option together, and warns of an older one. It returns the name that was used of each.
func renamed(s *jopt.OptionSet, env command.Env, conflict, warning string, options ...renamedOption) (map[string]string, error) {
	used := make(map[string]string, len(options))
	for _, o := range options {
		used[o.now] = o.now
		if s.Has(o.now) && s.Has(o.old) {
			return nil, s.Parser.Usage(conflict, o.now, o.old)
		}
	}
	for _, o := range options {
		if s.Has(o.old) {
			fmt.Fprintf(env.Stdout, warning+"\n", o.old, o.now)
			used[o.now] = o.old
		}
	}
	return used, nil
}

// mergeFlag sets a property from an option: if the option was given, or the property is not there yet.
func mergeFlag(s *jopt.OptionSet, props client.Properties, key, option string) error {
	if _, there := props[key]; there && !s.Has(option) {
		return nil
	}
	value, _, err := s.Text(option)
	if err == nil {
		props[key] = value
	}
	return err
}

// consoleProducerOptions is a command line that was accepted.
type consoleProducerOptions struct {
	reader client.Properties
	class  string // of the reader
	sync   bool
	props  func() (client.Properties, error) // read after the reader was made, as in Kafka: the first complaint is told
}

func parseConsoleProducer(env command.Env, args []string) (*consoleProducerOptions, error) {
	parser := consoleProducerParser()
	set, err := parser.ParseCommandOrUsage(env, args, producerPurpose)
	if err != nil {
		return nil, err
	}
	if err := set.Require("topic"); err != nil {
		return nil, err
	}
	used, err := renamed(set, env, "Options --%s and --%s cannot be specified together.",
		"Warning: --%s is deprecated and will be removed in a future version. Use --%s instead.",
		renamedOption{"command-property", "producer-property"}, renamedOption{"command-config", "producer.config"}, renamedOption{"reader-property", "property"})
	if err != nil {
		return nil, err
	}
	if set.Has("max-partition-memory-bytes") {
		fmt.Fprintln(env.Stdout, "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead.")
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return nil, err
	}
	if err := client.CheckServers(parser, servers); err != nil {
		return nil, err
	}
	o := &consoleProducerOptions{sync: set.Has("sync"), reader: client.Properties{}}
	if o.class, _, err = set.Text("line-reader"); err != nil {
		return nil, err
	}
	if o.reader, err = client.PropertiesFromFlag(set, "reader-config"); err != nil {
		return nil, err
	}
	if o.reader["topic"], _, err = set.Text("topic"); err != nil {
		return nil, err
	}
	o.reader.AddPairs(set.All(used["reader-property"]))
	o.props = func() (client.Properties, error) {
		props, err := client.PropertiesFromFlag(set, used["command-config"])
		if err != nil {
			return nil, err
		}
		props.AddPairs(set.All(used["command-property"]))
		props["bootstrap.servers"] = servers
		props["compression.type"] = "none"
		if set.Has("compression-codec") {
			codec, _, err := set.Text("compression-codec")
			if err != nil {
				return nil, err
			}
			if codec == "" {
				codec = "gzip"
			}
			props["compression.type"] = codec
		}
		for _, f := range producerFlags {
			if f[0] == socketBufferFlag && !set.Has(socketBufferFlag) {
				continue // its default is smaller than what the kernel makes of it: see netDialer
			}
			if err := mergeFlag(set, props, f[1], f[0]); err != nil {
				return nil, err
			}
		}
		return props, nil
	}
	return o, nil
}

// Producer is kafka-console-producer.
func Producer(env command.Env, args []string) int {
	err := produceLines(env, args)
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	if option, ok := errors.AsType[*jopt.Error](err); ok {
		fmt.Fprintln(env.Stderr, option)
		return 1
	}
	fmt.Fprintln(env.Stderr, javacompat.AsException(err).Trace())
	return 1
}

func produceLines(env command.Env, args []string) error {
	o, err := parseConsoleProducer(env, args)
	if err != nil {
		return err
	}
	if o.class != lineReaderClass {
		return javacompat.Throw("java.lang.ClassNotFoundException", o.class)
	}
	reader, err := newLineReader(o.reader)
	if err != nil {
		return err
	}
	props, err := o.props()
	if err != nil {
		return err
	}
	config, err := props.ProducerConfig(env.Stderr, "console-producer")
	if err != nil {
		return err
	}
	if o.sync {
		// A record that is waited for has no company to wait for.
		config.Linger = 0
	}
	producer, err := config.NewProducer()
	if err != nil {
		return err
	}
	p := &consoleProducer{env: env, producer: producer, reader: reader, sync: o.sync}
	return p.run()
}

// consoleProducer sends what it reads. Its one goroutine reads and sends; it ends with the input, or is left behind, waiting
// for a line that nobody types, when a signal ends the process.
type consoleProducer struct {
	env      command.Env
	producer *client.Producer
	reader   *lineReader
	sync     bool
}

// flushTimeout bounds how long records may take to leave after the last line.
const flushTimeout = 5 * time.Minute

func (p *consoleProducer) run() error {
	signals := p.env.Signals()
	read := make(chan error, 1)
	go func() { read <- p.sendLines() }()
	var err error
	var sig os.Signal
	select {
	case err = <-read:
	case sig = <-signals:
		err = &command.ExitError{Code: command.SignalCode(sig)}
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	// What was read before an error or a signal is still sent, as Java's shutdown hook does.
	flushed := make(chan error, 1)
	go func() { flushed <- p.producer.Flush(ctx) }()
	select {
	case <-flushed:
	case again := <-signals:
		cancel()
		<-flushed
		return &command.ExitError{Code: command.SignalCode(again)}
	}
	p.producer.Client.Close()
	return err
}

func (p *consoleProducer) sendLines() error {
	lines := javacompat.NewLineScanner(p.env.Stdin)
	for {
		if p.env.Terminal {
			fmt.Fprint(p.env.Stdout, ">")
		}
		line, err := lines.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return javacompat.Throw(javacompat.KafkaException, "java.io.IOException: "+err.Error())
		}
		rec, err := p.reader.record(line)
		if err != nil {
			return err
		}
		if err := p.send(rec); err != nil {
			return err
		}
	}
}

// send sends a record. Only when each is waited for does its failure end the tool.
func (p *consoleProducer) send(rec *kgo.Record) error {
	if !p.sync {
		p.producer.Send(context.Background(), rec, p.report)
		return nil
	}
	result := make(chan error, 1)
	p.producer.Send(context.Background(), rec, func(_ *kgo.Record, err error) { result <- err })
	if err := <-result; err != nil {
		return javacompat.ExecutionException(err)
	}
	return nil
}

// report logs that a record was not written.
func (p *consoleProducer) report(rec *kgo.Record, err error) {
	if err == nil {
		return
	}
	size := func(field []byte) string {
		if field == nil {
			return "null"
		}
		return fmt.Sprintf("%d bytes", len(field))
	}
	javacompat.LogLine(p.env.Stderr, "ERROR", fmt.Sprintf("Error when sending message to topic %s with key: %s, value: %s with error:", rec.Topic, size(rec.Key), size(rec.Value)),
		errorLogger, javacompat.AsException(err))
}
