package perf

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
	"github.com/quire-log/quire/internal/kmeta"
)

const (
	perfClientID             = "perf-producer-client"
	perfTransactionMsDefault = 3000
)

func ProducerParser() *argparse.Parser {
	payload := &argparse.Group{Exclusive: true, Required: true, Title: "Values", Description: "Choose exactly one."}
	return &argparse.Parser{
		Prog:         "kafka-producer-perf-test",
		ShowDefaults: true,
		Description: "Write records and report throughput and latency. A transactional id, or --transaction-duration-ms, makes the " +
			"run transactional.",
		Arguments: []*argparse.Argument{
			{Flags: []string{"--bootstrap-server"}, Metavar: "BOOTSTRAP-SERVER",
				Help: toolclient.ServerHelp + " Overrides bootstrap.servers."},
			{Flags: []string{"--topic"}, Required: true, Metavar: "TOPIC", Help: "The topic to write to."},
			{Flags: []string{"--num-records"}, Required: true, Type: "Long", Metavar: "NUM-RECORDS",
				Help: "How many records to write."},
			{Flags: []string{"--payload-delimiter"}, Metavar: "PAYLOAD-DELIMITER", Default: "\\n",
				Help: "The regular expression that separates values in --payload-file."},
			{Flags: []string{"--throughput"}, Required: true, Type: "Double", Metavar: "THROUGHPUT",
				Help: "Records per second to aim for; -1 is as fast as possible."},
			{Flags: []string{"--producer-props"}, Many: "+", Metavar: "PROP-NAME=PROP-VALUE",
				Help: "Deprecated name of --command-property."},
			{Flags: []string{"--command-property"}, Many: "+", Action: argparse.Append, Metavar: "PROP-NAME=PROP-VALUE",
				Help: "Client settings, such as acks=1 linger.ms=5; they override --command-config."},
			{Flags: []string{"--producer.config"}, Metavar: "CONFIG-FILE", Help: "Deprecated name of --command-config."},
			{Flags: []string{"--command-config"}, Metavar: "CONFIG-FILE", Help: toolclient.ConfigHelp},
			{Flags: []string{"--print-metrics"}, Action: argparse.StoreTrue, Help: "Print the client's metrics after the run."},
			{Flags: []string{"--transactional-id"}, Metavar: "TRANSACTIONAL-ID",
				Help: "Write in transactions with this id. Overrides transactional.id."},
			{Flags: []string{"--transaction-duration-ms"}, Type: "Long", Metavar: "TRANSACTION-DURATION",
				Help: "Commit after this many milliseconds; 3000 if only an id is given. Without an id, a random one is used."},
			{Flags: []string{"--warmup-records"}, Type: "Long", Default: "0", Metavar: "WARMUP-RECORDS",
				Help: "Also print a summary that leaves out this many first records."},
			{Flags: []string{"--reporting-interval"}, Type: "Long", Default: "5000", Metavar: "INTERVAL-MS",
				Help: "Milliseconds between progress lines."},
			{Flags: []string{"--record-key-range"}, Type: "Integer", Metavar: "KEY-RANGE",
				Help: "How many different keys to use, numbered from 0. Needs --key-distribution."},
			{Flags: []string{"--key-distribution"}, Choices: []string{"none", "range", "random"}, Default: "none",
				Metavar: "KEY-DISTRIBUTION",
				Help:    "none sends no keys; range takes the keys of --record-key-range in turn, random at random."},
			{Flags: []string{"--random-seed"}, Type: "Long", Default: "0", Metavar: "RANDOM-SEED",
				Help: "Runs with the same seed send the same values and keys."},
			{Flags: []string{"--record-size"}, Type: "Integer", Metavar: "RECORD-SIZE", Group: payload,
				Help: "Send values of this many random letters, one byte each."},
			{Flags: []string{"--payload-file"}, Metavar: "PAYLOAD-FILE", Group: payload,
				Help: "Send values picked at random from this text file."},
			{Flags: []string{"--payload-monotonic"}, Action: argparse.StoreTrue, Group: payload,
				Help: "Send the numbers 0, 1, 2 and so on."},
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
	keys             int64 // the number of distinct keys; 0: records have no key
	randomKeys       bool
	seed             int64
	perSecond        float64 // below 0: unlimited
	reporting        time.Duration
	metrics          bool
	props            client.Properties
	transactional    string        // "": no transactions
	transactionEvery time.Duration // how long each lasts
}

// Producer is kafka-producer-perf-test.
func Producer(env command.Env, args []string) int {
	ctx := context.Background()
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
		err = producerPerf(ctx, env, o)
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

// properties merges the producer's properties: from a file, from the command line, and --bootstrap-server.
func (o *perfOptions) properties(v *argparse.Values) error {
	o.props = client.Properties{}
	for _, file := range []string{"command-config", "producer.config"} {
		if !v.Has(file) {
			continue
		}
		read, err := toolclient.LoadProperties(v.Text(file))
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
	if content, err = textfile.ToUTF8(content); err != nil {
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

// payload makes the value of a record.
func (o *perfOptions) payload(random *splittableRandom, i int64) []byte {
	switch {
	case o.payloads != nil:
		return o.payloads[random.below(int32(len(o.payloads)))]
	case o.size > 0:
		b := make([]byte, o.size)
		for j := range b {
			b[j] = byte('A' + random.below(26))
		}
		return b
	}
	return strconv.AppendInt(nil, i, 10)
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

// A splittableRandom generates the numbers of Java's SplittableRandom, so that payloads are the same in every run and the same as
// Kafka's.
type splittableRandom struct{ seed uint64 }

func (r *splittableRandom) next() uint32 {
	r.seed += 0x9e3779b97f4a7c15
	z := r.seed
	z = (z ^ z>>33) * 0x62a9d9ed799705f5
	return uint32((z ^ z>>28) * 0xcb24d0a5c88c35b3 >> 32)
}

// below returns a number from 0 up to but not including bound, which must be positive.
func (r *splittableRandom) below(bound int32) int32 {
	n, m := int32(r.next()), bound-1
	if bound&m == 0 {
		return n & m
	}
	for u := int32(uint32(n) >> 1); ; u = int32(r.next() >> 1) {
		if n = u % bound; u+m-n >= 0 { // otherwise u is one of the highest values, which would bias the result
			return n
		}
	}
}

// producerPerf runs the test.
func producerPerf(ctx context.Context, env command.Env, o *perfOptions) error {
	if o.props["client.id"] == "" {
		o.props["client.id"] = perfClientID
	}
	c, err := o.props.ProducerConfig(toolclient.ProducerLog(env), perfClientID)
	if err != nil {
		return err
	}
	// Java's batches end at batch.size, unless a single record is larger.
	c.MaxRequest = max(c.MaxRequest, 1)
	largest := max(int64(o.size), 20) // 20 is the length of the longest number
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
	ctx, cancel := context.WithCancel(ctx)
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

// perfBatchLeast is the smallest batch size that franz-go accepts.
const perfBatchLeast = 1 << 10
