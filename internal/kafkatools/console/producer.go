package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const (
	errorLogger        = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback"
	readerPropertyHelp = "How to split a line, as key=value. Repeatable. A line has headers, key and value, in this order.\n" +
		"parse.key=true: there is a key, which ends at key.separator (a tab).\n" +
		"parse.headers=true: there are headers, such as a:1,b:2, which end at headers.delimiter (a tab). " +
		"headers.separator and headers.key.separator replace the comma and the colon.\n" +
		"null.marker: the text that stands for null.\n" +
		"ignore.error=true: accept lines that lack a separator."
)

var producerPurpose = jopt.Purpose{
	Help:        "Write each line of standard input to a topic as one record.",
	NoArguments: "This tool helps to read data from standard input and publish it to Kafka.",
}

func consoleProducerParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic", Help: "The topic to write to. Required."},
		toolclient.ServerOption("Required."),
		jopt.Option{Name: "sync",
			Help: "Wait for each record's acknowledgement before sending the next, and exit on the first failure."},
		jopt.Option{Name: "compression-codec", Arg: jopt.OptionalArg, ArgName: "compression-codec",
			Help: "none, gzip, snappy, lz4 or zstd. The option alone means gzip; without it, nothing is compressed."},
		jopt.Option{Name: "batch-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size", Default: "16384",
			Help: "Bytes to collect for a partition in one batch (batch.size)."},
		jopt.Option{Name: "message-send-max-retries", Arg: jopt.RequiredArg, Type: "Integer", Default: "3",
			Help: "How often to retry a failed send (retries)."},
		jopt.Option{Name: "retry-backoff-ms", Arg: jopt.RequiredArg, Type: "Long", Default: "100",
			Help: "Milliseconds to wait before a retry (retry.backoff.ms)."},
		jopt.Option{Name: "timeout", Arg: jopt.RequiredArg, Type: "Long", ArgName: "timeout_ms", Default: "1000",
			Help: "Milliseconds that a batch waits for more records (linger.ms)."},
		jopt.Option{Name: "request-required-acks", Arg: jopt.RequiredArg, ArgName: "acks", Default: "-1",
			Help: "Who must have a record before it counts as written: 0 nobody, 1 the leader, -1 or all the in-sync replicas " +
				"(acks)."},
		jopt.Option{Name: "request-timeout-ms", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "ms", Default: "1500",
			Help: "Milliseconds that a broker has to answer (request.timeout.ms)."},
		jopt.Option{Name: "metadata-expiry-ms", Arg: jopt.RequiredArg, Type: "Long", ArgName: "ms", Default: "300000",
			Help: "Milliseconds between metadata refreshes (metadata.max.age.ms)."},
		jopt.Option{Name: "max-block-ms", Arg: jopt.RequiredArg, Type: "Long", ArgName: "ms", Default: "60000",
			Help: "Milliseconds that a send may wait for metadata or buffer space (max.block.ms)."},
		jopt.Option{Name: "max-memory-bytes", Arg: jopt.RequiredArg, Type: "Long", ArgName: "bytes", Default: "33554432",
			Help: "Bytes of unsent records to hold at most (buffer.memory)."},
		jopt.Option{Name: "max-partition-memory-bytes", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "bytes", Default: "16384",
			Help: "Deprecated name of --batch-size, which it overrides."},
		jopt.Option{Name: "line-reader", Arg: jopt.RequiredArg, ArgName: "reader_class", Default: lineReaderClass,
			Help: "Only the default is supported: one record for each line."},
		jopt.Option{Name: "socket-buffer-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size",
			Help: "Bytes of the socket's send buffer (send.buffer.bytes). By default, the operating system chooses."},
		jopt.Option{Name: "property", Arg: jopt.RequiredArg, ArgName: "key=value", Help: "Deprecated name of --reader-property."},
		jopt.Option{Name: "reader-property", Arg: jopt.RequiredArg, ArgName: "key=value", Help: readerPropertyHelp},
		jopt.Option{Name: "reader-config", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "A properties file of reader settings; --reader-property overrides it."},
		jopt.Option{Name: "producer-property", Arg: jopt.RequiredArg, ArgName: "key=value",
			Help: "Deprecated name of --command-property."},
		jopt.Option{Name: "command-property", Arg: jopt.RequiredArg, ArgName: "key=value",
			Help: "One client setting as key=value; it overrides --command-config. Repeatable."},
		jopt.Option{Name: "producer.config", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "Deprecated name of --command-config."},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: toolclient.ConfigHelp},
	)
}

// socketBufferFlag is the option that stands for the size of a socket's buffer.
const socketBufferFlag = "socket-buffer-size"

// producerFlags maps options to the producer properties that they set.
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
	class  string // of the line reader
	sync   bool
	props  func() (client.Properties, error) // called after the reader is created, so that the first error is the same as in Kafka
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
	if err := toolclient.CheckServers(parser, servers); err != nil {
		return nil, err
	}
	o := &consoleProducerOptions{sync: set.Has("sync"), reader: client.Properties{}}
	if o.class, _, err = set.Text("line-reader"); err != nil {
		return nil, err
	}
	if o.reader, err = toolclient.PropertiesFromFlag(set, "reader-config"); err != nil {
		return nil, err
	}
	if o.reader["topic"], _, err = set.Text("topic"); err != nil {
		return nil, err
	}
	o.reader.AddPairs(set.All(used["reader-property"]))
	o.props = func() (client.Properties, error) {
		props, err := toolclient.PropertiesFromFlag(set, used["command-config"])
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
				continue // the option's default is smaller than the kernel's size: see netDialer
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
	ctx := context.Background()
	err := produceLines(ctx, env, args)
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

func produceLines(ctx context.Context, env command.Env, args []string) error {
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
	config, err := props.ProducerConfig(toolclient.ProducerLog(env), "console-producer")
	if err != nil {
		return err
	}
	if o.sync {
		// Each record is awaited, so lingering could not fill a batch.
		config.Linger = 0
	}
	producer, err := config.NewProducer()
	if err != nil {
		return err
	}
	p := &consoleProducer{env: env, producer: producer, reader: reader, sync: o.sync}
	return p.run(ctx)
}

// consoleProducer sends the lines that it reads, on one goroutine. That ends with the input. After a signal it stays blocked in its
// read until the process exits.
type consoleProducer struct {
	env      command.Env
	producer *client.Producer
	reader   *lineReader
	sync     bool
}

// flushTimeout bounds the wait for buffered records after the last line.
const flushTimeout = 5 * time.Minute

func (p *consoleProducer) run(ctx context.Context) error {
	signals := p.env.Signals()
	read := make(chan error, 1)
	go func() { read <- p.sendLines(ctx) }()
	var err error
	var sig os.Signal
	select {
	case err = <-read:
	case sig = <-signals:
		err = &command.ExitError{Code: command.SignalCode(sig)}
	}
	flushing, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	// What was read before an error or a signal is still sent, as Java's shutdown hook does.
	flushed := make(chan error, 1)
	go func() { flushed <- p.producer.Flush(flushing) }()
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

func (p *consoleProducer) sendLines(ctx context.Context) error {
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
		if err := p.send(ctx, rec); err != nil {
			return err
		}
	}
}

// send sends a record. A failure ends the tool only if each record is awaited.
func (p *consoleProducer) send(ctx context.Context, rec *kgo.Record) error {
	if !p.sync {
		p.producer.Send(ctx, rec, p.report)
		return nil
	}
	result := make(chan error, 1)
	p.producer.Send(ctx, rec, func(_ *kgo.Record, err error) { result <- err })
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
