package perf

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/cli/javacompat/argparse"
	"github.com/quire-log/quire/internal/cli/javacompat/jopt"
	"github.com/quire-log/quire/internal/kmeta"
)

const (
	perfClientID             = "perf-producer-client"
	perfTransactionMsDefault = 3000
)

func ProducerParser() *argparse.Parser {
	payload := &argparse.Group{Exclusive: true, Required: true, Description: "Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic."}
	return &argparse.Parser{
		Prog:         "kafka-producer-perf-test",
		ShowDefaults: true,
		Description: "This tool is used to verify the producer performance. To enable transactions, you can specify a transactional id or set a transaction " +
			"duration using --transaction-duration-ms. There are three ways to specify the transactional id: set transactional.id=<id> via --command-property, " +
			"set transactional.id=<id> in the config file via --command-config, or use --transactional-id <id>.",
		Arguments: []*argparse.Argument{
			{Flags: []string{"--bootstrap-server"}, Metavar: "BOOTSTRAP-SERVER", Help: "The server(s) to connect to. This config takes precedence over bootstrap.servers specified via --command-property or --command-config."},
			{Flags: []string{"--topic"}, Required: true, Metavar: "TOPIC", Help: "Produce records to this topic."},
			{Flags: []string{"--num-records"}, Required: true, Type: "Long", Metavar: "NUM-RECORDS", Help: "Number of records to produce."},
			{Flags: []string{"--payload-delimiter"}, Metavar: "PAYLOAD-DELIMITER", Default: "\\n", Help: "Provides the delimiter to be used when --payload-file is provided. Defaults to new line. Note that this parameter will be ignored if --payload-file is not provided."},
			{Flags: []string{"--throughput"}, Required: true, Type: "Double", Metavar: "THROUGHPUT", Help: "Throttle maximum record throughput to *approximately* THROUGHPUT records/sec. Set this to -1 to disable throttling."},
			{Flags: []string{"--producer-props"}, Many: "+", Metavar: "PROP-NAME=PROP-VALUE", Help: "(DEPRECATED) Kafka producer related configuration properties like client.id. These configs take precedence over those passed via --command-config or --producer.config. " +
				"This option will be removed in a future version. Use --command-property instead. Example: --command-property linger.ms=10 batch.size=32768"},
			{Flags: []string{"--command-property"}, Many: "+", Action: argparse.Append, Metavar: "PROP-NAME=PROP-VALUE", Help: "Kafka producer related configuration properties like client.id. These configs take precedence over those passed via --command-config or --producer.config. Example: --command-property linger.ms=10 batch.size=32768"},
			{Flags: []string{"--producer.config"}, Metavar: "CONFIG-FILE", Help: "(DEPRECATED) Producer config properties file. This option will be removed in a future version. Use --command-config instead."},
			{Flags: []string{"--command-config"}, Metavar: "CONFIG-FILE", Help: "Producer config properties file."},
			{Flags: []string{"--print-metrics"}, Action: argparse.StoreTrue, Help: "Print out metrics at the end of the test."},
			{Flags: []string{"--transactional-id"}, Metavar: "TRANSACTIONAL-ID", Help: "The transactional id to use. This config takes precedence over the transactional.id specified via --command-property or --command-config. " +
				"Note that if the transactional id is not specified while --transaction-duration-ms is provided, the default value for the transactional id will be performance-producer- followed by a random uuid."},
			{Flags: []string{"--transaction-duration-ms"}, Type: "Long", Metavar: "TRANSACTION-DURATION", Help: "The maximum duration of each transaction. The commitTransaction will be called after this time has elapsed. The value should be greater than 0. " +
				"If the transactional id is specified via --command-property, --command-config or --transactional-id but --transaction-duration-ms is not specified, the default value will be 3000."},
			{Flags: []string{"--warmup-records"}, Type: "Long", Default: "0", Metavar: "WARMUP-RECORDS", Help: "The number of records to treat as warmup. These initial records will not be included in steady-state statistics. An additional summary line will be printed describing the steady-state statistics."},
			{Flags: []string{"--reporting-interval"}, Type: "Long", Default: "5000", Metavar: "INTERVAL-MS", Help: "Interval in milliseconds at which to print progress info."},
			{Flags: []string{"--record-key-range"}, Type: "Integer", Metavar: "KEY-RANGE", Help: "The range of keys to use when --key-distribution is 'range' or 'random'. Keys will be integers in [0, KEY-RANGE). Required for range and random distributions."},
			{Flags: []string{"--key-distribution"}, Choices: []string{"none", "range", "random"}, Default: "none", Metavar: "KEY-DISTRIBUTION", Help: "The key distribution to use: 'none' for null keys, 'range' for round-robin keys in [0, KEY-RANGE), " +
				"or 'random' for random keys in [0, KEY-RANGE). Requires --record-key-range when set to 'range' or 'random'."},
			{Flags: []string{"--random-seed"}, Type: "Long", Default: "0", Metavar: "RANDOM-SEED", Help: "Seed for the pseudo-random number generator used by --key-distribution random and random payload generation. " +
				"The default value of 0 ensures deterministic, reproducible benchmark runs. Set to a different value when non-repeating sequences are required."},
			{Flags: []string{"--record-size"}, Type: "Integer", Metavar: "RECORD-SIZE", Group: payload, Help: "Record size in bytes. Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic."},
			{Flags: []string{"--payload-file"}, Metavar: "PAYLOAD-FILE", Group: payload, Help: "File to read the record payloads from. This works only for UTF-8 encoded text files. Payloads will be read from this file and a payload will be randomly selected when sending records. " +
				"Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic."},
			{Flags: []string{"--payload-monotonic"}, Action: argparse.StoreTrue, Group: payload, Help: "Payload is a monotonically increasing integer. Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic."},
		},
	}
}

// perfOptions is the command line of kafka-producer-perf-test, checked.
type perfOptions struct {
	topic            string
	records, warmup  int64
	size             int // 0: none
	monotonic        bool
	payloads         [][]byte
	keys             int64 // how many different ones; 0: records have no key
	randomKeys       bool
	seed             int64
	perSecond        float64 // below 0: as fast as can be
	reporting        time.Duration
	metrics          bool
	props            client.Properties
	transactional    string        // "": no transactions
	transactionEvery time.Duration // how long each lasts
}

// Producer is kafka-producer-perf-test.
func Producer(env command.Env, args []string) int {
	parser := ProducerParser()
	values, err := parser.Parse(args)
	var o *perfOptions
	if err == nil {
		o, err = newPerfOptions(env, parser, values)
	}
	if e, ok := errors.AsType[*argparse.Error](err); ok {
		if len(args) == 0 {
			fmt.Fprint(env.Stdout, parser.FullHelp())
			return 0
		}
		return argparse.PrintError(env, e, 1)
	}
	if err == nil {
		err = producerPerf(env, o)
	}
	return jopt.ExitUncaught(env, err)
}

func newPerfOptions(env command.Env, parser *argparse.Parser, v *argparse.Values) (*perfOptions, error) {
	o := &perfOptions{topic: v.Text("topic"), monotonic: v.Has("payload-monotonic"), metrics: v.Has("print-metrics")}
	o.records, _ = v.Number("num-records")
	o.warmup, _ = v.Number("warmup-records")
	o.warmup = max(o.warmup, 0)
	size, sized := v.Number("record-size")
	o.size = int(size)
	o.perSecond, _ = strconv.ParseFloat(v.Text("throughput"), 64)
	reporting, _ := v.Number("reporting-interval")
	o.reporting = time.Duration(min(reporting, client.MaxMillis)) * time.Millisecond
	duration, timed := v.Number("transaction-duration-ms")
	keys, ranged := v.Number("record-key-range")
	keyed := v.Text("key-distribution") != "none"
	o.keys, o.randomKeys = keys, v.Text("key-distribution") == "random"
	o.seed, _ = v.Number("random-seed")
	switch {
	case o.records <= 0:
		return nil, parser.Fail("--num-records should be greater than zero.")
	case o.warmup >= o.records:
		return nil, parser.Fail("The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.")
	case sized && size <= 0:
		return nil, parser.Fail("--record-size should be greater than zero.")
	case !v.Has("bootstrap-server") && !v.Has("command-property") && !v.Has("producer-props") && !v.Has("producer.config") && !v.Has("command-config"):
		return nil, parser.Fail("At least one of --bootstrap-server, --command-property, --producer-props, --producer.config or --command-config must be specified.")
	case v.Has("command-property") && v.Has("producer-props"):
		return nil, parser.Fail("--command-property and --producer-props cannot be specified together.")
	case v.Has("command-config") && v.Has("producer.config"):
		return nil, parser.Fail("--command-config and --producer.config cannot be specified together.")
	case timed && duration <= 0:
		return nil, parser.Fail("--transaction-duration-ms should be greater than zero.")
	case reporting <= 0:
		return nil, parser.Fail("--reporting-interval should be greater than zero.")
	case ranged && keys <= 0:
		return nil, parser.Fail("--record-key-range should be greater than zero.")
	case keyed && !ranged:
		return nil, parser.Fail("--record-key-range is required when --key-distribution is 'range' or 'random'.")
	case ranged && !keyed:
		return nil, parser.Fail("--key-distribution must be 'range' or 'random' when --record-key-range is specified.")
	}
	if v.Has("payload-file") {
		delimiter := v.Text("payload-delimiter")
		if delimiter == `\n` {
			delimiter = "\n"
		}
		var err error
		if o.payloads, err = readPayloads(env, v.Text("payload-file"), delimiter); err != nil {
			return nil, err
		}
	}
	for _, old := range [][2]string{{"producer-props", "command-property"}, {"producer.config", "command-config"}} {
		if v.Has(old[0]) {
			fmt.Fprintf(env.Stdout, "Option --%s has been deprecated and will be removed in a future version. Use --%s instead.\n", old[0], old[1])
		}
	}
	if err := o.properties(v); err != nil {
		return nil, err
	}
	o.transactional = o.props["transactional.id"]
	delete(o.props, "transactional.id")
	if v.Has("transactional-id") {
		o.transactional = v.Text("transactional-id")
	}
	if timed && o.transactional == "" {
		o.transactional = "performance-producer-" + kmeta.RandomUUID().String()
	}
	if !timed {
		duration = perfTransactionMsDefault
	}
	o.transactionEvery = time.Duration(min(duration, client.MaxMillis)) * time.Millisecond
	return o, nil
}

// properties gathers the producer's: those of a file, those of the command line, --bootstrap-server.
func (o *perfOptions) properties(v *argparse.Values) error {
	o.props = client.Properties{}
	for _, file := range []string{"command-config", "producer.config"} {
		if !v.Has(file) {
			continue
		}
		read, err := client.LoadProperties(v.Text(file))
		if err != nil {
			return err
		}
		o.props = read
	}
	for _, pair := range append(v.All("command-property"), v.All("producer-props")...) {
		pieces := strings.Split(strings.TrimRight(pair, "="), "=")
		if len(pieces) != 2 {
			return javacompat.Throw(javacompat.IllegalArgument, "Invalid property: "+pair)
		}
		o.props[pieces[0]] = pieces[1]
	}
	if v.Has("bootstrap-server") {
		o.props["bootstrap.servers"] = v.Text("bootstrap-server")
	}
	return nil
}

// readPayloads cuts a file at a delimiter, which is a regular expression. A delimiter at either end makes no empty payload.
func readPayloads(env command.Env, file, delimiter string) ([][]byte, error) {
	path := javacompat.AbsolutePath(file)
	fmt.Fprintf(env.Stdout, "Reading payloads from: %s\n", path)
	content, err := os.ReadFile(filepath.Clean(path))
	if err != nil || len(content) == 0 {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "File does not exist or empty file provided.")
	}
	if content, _, err = textfile.Decode(content); err != nil {
		return nil, javacompat.FileError(path, err)
	}
	if !utf8.Valid(content) {
		content = javacompat.AppendUTF8(nil, content)
	}
	pattern, err := regexp.Compile(delimiter)
	if err != nil {
		return nil, javacompat.Throw("java.util.regex.PatternSyntaxException", err.Error())
	}
	if at := pattern.FindIndex(content); at != nil && at[0] == 0 {
		content = content[at[1]:]
	}
	var payloads [][]byte
	for len(content) > 0 {
		at := pattern.FindIndex(content)
		if at == nil || at[1] == 0 {
			payloads = append(payloads, content)
			break
		}
		payloads = append(payloads, bytes.Clone(content[:at[0]]))
		content = content[at[1]:]
	}
	fmt.Fprintf(env.Stdout, "Number of records read: %d\n", len(payloads))
	if len(payloads) == 0 {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "bound must be positive")
	}
	return payloads, nil
}

// payload makes the value of a record, in buf if there is room.
func (o *perfOptions) payload(buf []byte, random *splittableRandom, i int64) []byte {
	switch {
	case o.payloads != nil:
		return o.payloads[random.below(int32(len(o.payloads)))]
	case o.size > 0:
		b := slices.Grow(buf[:0], o.size)[:o.size]
		for j := range b {
			b[j] = byte('A' + random.below(26))
		}
		return b
	}
	return strconv.AppendInt(buf[:0], i, 10)
}

// key makes the key of a record. Its random number is drawn after the payload's.
func (o *perfOptions) key(random *splittableRandom, i int64) []byte {
	switch {
	case o.keys == 0:
		return nil
	case o.randomKeys:
		i = int64(random.below(int32(o.keys)))
	}
	return strconv.AppendInt(nil, i%o.keys, 10)
}

// A splittableRandom gives the numbers of Java's class of that name, so that payloads are the same in every run, and Kafka's.
type splittableRandom struct{ seed uint64 }

func (r *splittableRandom) next() uint32 {
	r.seed += 0x9e3779b97f4a7c15
	z := r.seed
	z = (z ^ z>>33) * 0x62a9d9ed799705f5
	return uint32((z ^ z>>28) * 0xcb24d0a5c88c35b3 >> 32)
}

// below returns a number from 0 to bound, which is above 0 and not among the numbers.
func (r *splittableRandom) below(bound int32) int32 {
	n, m := int32(r.next()), bound-1
	if bound&m == 0 {
		return n & m
	}
	for u := int32(uint32(n) >> 1); ; u = int32(r.next() >> 1) {
		if n = u % bound; u+m-n >= 0 { // else u is among the few at the top that would favour small numbers
			return n
		}
	}
}

// producerPerf is the test.
func producerPerf(env command.Env, o *perfOptions) error {
	if o.props["client.id"] == "" {
		o.props["client.id"] = perfClientID
	}
	c, err := o.props.ProducerConfig(env.Stderr, perfClientID)
	if err != nil {
		return err
	}
	// Java's batches end at batch.size, unless a single record is larger.
	c.MaxRequest = max(c.MaxRequest, 1)
	largest := max(int64(o.size), 20) // 20: a number
	for _, p := range o.payloads {
		largest = max(largest, int64(len(p)))
	}
	most := client.RecordSizeMax(&kgo.Record{Key: make([]byte, min(o.keys, 10)), Value: make([]byte, min(largest, c.MaxRequest))}) // 10: the digits of a key
	extra := []kgo.Opt{kgo.ProducerBatchMaxBytes(int32(min(max(c.BatchSize, most, perfBatchLeast), 1<<30)))}
	if o.transactional != "" {
		extra = append(extra, kgo.TransactionalID(o.transactional), kgo.TransactionTimeout(client.TransactionTimeout))
	}
	producer, err := c.NewProducer(extra...)
	if err != nil {
		return err
	}
	run := &perfRun{env: env, o: o, producer: producer}
	signals := env.Signals()
	ctx, cancel := context.WithCancel(context.Background())
	run.largest = largest
	done := make(chan error, 1)
	go func() { done <- run.all(ctx) }()
	select {
	case err = <-done:
	case sig := <-signals:
		cancel()
		err = &command.ExitError{Code: command.SignalCode(sig)}
		<-done
	}
	cancel()
	producer.Client.Close()
	return err
}

// perfBatchLeast is the least size of a batch that franz-go takes.
const perfBatchLeast = 1 << 10
