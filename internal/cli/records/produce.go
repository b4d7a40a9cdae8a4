package records

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const produceAbout = `Writes each line of standard input that is not empty as a record, and waits until all in-sync replicas have it.
The topic must exist. Keys go to the same partitions as with Kafka's producer. It stops at the first failure,
names its line, and says how many records it has written.

With --csv, the first row names the columns, and each other row becomes a JSON object. Its cells are strings, or with --subject
have the types of the schema's fields. The separator, line ends and encoding are recognised as spreadsheets save them.`

const produceExample = `  echo hello | quire produce greetings
  quire produce orders --key-separator : <orders.txt
  quire produce orders --subject orders-value <orders.jsonl
  quire produce customers --csv --key-field id <customers.csv
  quire consume orders --json | quire produce orders-copy --json`

// recordBytesMax bounds a record, whatever its topic allows.
const recordBytesMax = 256 << 20

// codecs are the values of --compression.
var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// A feed turns standard input into records.
type feed struct {
	plain                    plainWarning
	compacted                bool // the topic is known to be compacted
	refusals                 client.Refusals
	refused                  *refusedBatch // the first; only the records' callbacks use it, which run one at a time
	topic, separator         string
	key                      []byte
	headers                  []kgo.RecordHeader
	partition                int32 // -1: by key
	asJSON, whole, tombstone bool
	keepPartitions           bool
	encoder                  encoder
	asCSV                    bool
	csvSeparator             rune // 0: that of the header
	fields                   fieldMapper

	stderr                      io.Writer
	warnedOfCR, warnedOfSeconds bool

	partitions int          // of the topic
	moved      atomic.Int64 // copies that their key has sent to another partition than the original's

	written atomic.Int64
	ctx     context.Context // ends with the input, the first failure or a signal
	stop    context.CancelFunc
	failure atomic.Pointer[error]
	sending sync.Mutex // held while a record is handed over, so that none follows the last flush
}

// Produce is `quire produce`.
func Produce(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "produce TOPIC",
		Short:             "write lines of standard input, or rows of CSV, to a topic",
		Long:              produceAbout,
		Example:           produceExample,
		Args:              command.Args(1, 1, "a topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	}
	conn, f := connect.FlagsWithStepTimeout(c), &feed{stderr: env.Stderr}
	key := c.Flags().StringP("key", "k", "", "give every record this `KEY`")
	c.Flags().StringVarP(&f.separator, "key-separator", "K", "", "the key is what precedes `TEXT` in each line; \\t is a tab")
	c.Flags().StringVar(&f.fields.keyField, "key-field", "", "the key is the field `NAME` of each CSV row or JSON line; a.b is nested")
	c.Flags().BoolVar(&f.asCSV, "csv", false, "read CSV with a header, and write each row as a JSON object")
	csvSeparator := c.Flags().String("csv-separator", "", "the `CHARACTER` between cells, if the header does not show it; \\t is a tab")
	headers := c.Flags().StringArrayP("header", "H", nil, "add the header `KEY=VALUE`; may be repeated")
	c.Flags().Int32VarP(&f.partition, "partition", "p", 0, "write to partition `N`")
	c.Flags().BoolVar(&f.asJSON, "json", false, "read the lines of quire consume --json: keys, values, headers and timestamps")
	c.Flags().BoolVar(&f.keepPartitions, "keep-partitions", false, "with --json, write each record to the partition that its line names")
	c.Flags().BoolVar(&f.whole, "whole", false, "write all input as one record, byte for byte")
	c.Flags().BoolVar(&f.tombstone, "tombstone", false, "write a null value for --key, or else for the key in each line")
	codec := c.Flags().StringP("compression", "z", "", "compress with `CODEC`: gzip, snappy, lz4 or zstd")
	command.Offer(c.Flags(), "compression", codecs...)
	f.encoder.define(c.Flags())
	c.RunE = func(_ *cobra.Command, words []string) error {
		f.topic, f.separator = words[0], strings.ReplaceAll(f.separator, `\t`, "\t")
		for _, exclusive := range [][]string{
			{"key", "key-separator", "json"}, {"key-separator", "json", "whole", "tombstone"}, {"json", "subject"}, {"json", "key-subject"},
			{"partition", "keep-partitions"}, {"key-field", "key", "key-separator", "json"}, {"key-field", "whole", "tombstone"},
			{"csv", "key-separator", "json", "whole", "tombstone"},
		} {
			if given := slices.DeleteFunc(exclusive, func(name string) bool { return !c.Flags().Changed(name) }); len(given) > 1 {
				return command.Usagef("give either --%s or --%s", given[0], given[1])
			}
		}
		switch {
		case f.partition < 0:
			return command.Usagef("--partition is negative")
		case c.Flags().Changed("key-separator") && f.separator == "":
			return command.Usagef("--key-separator is empty")
		case *codec != "" && !slices.Contains(codecs, *codec):
			return command.Usagef("no compression %q", *codec)
		case c.Flags().Changed("subject") && f.encoder.valueSubject == "", c.Flags().Changed("key-subject") && f.encoder.keySubject == "":
			return command.Usagef("the subject is empty")
		case f.encoder.message != "" && f.encoder.valueSubject == "":
			return command.Usagef("--message needs --subject")
		case c.Flags().Changed("key-field") && f.fields.keyField == "":
			return command.Usagef("--key-field is empty")
		case f.keepPartitions && !f.asJSON:
			return command.Usagef("--keep-partitions needs --json")
		case !c.Flags().Changed("partition"):
			f.partition = -1
		}
		if c.Flags().Changed("csv-separator") {
			letters := []rune(strings.ReplaceAll(*csvSeparator, `\t`, "\t"))
			if !f.asCSV || len(letters) != 1 || strings.ContainsRune("\"\r\n\uFFFD", letters[0]) {
				return command.Usagef("--csv-separator needs --csv, and one character")
			}
			f.csvSeparator = letters[0]
		}
		if c.Flags().Changed("key") {
			f.key = []byte(*key)
		}
		for _, header := range *headers {
			name, value, ok := strings.Cut(header, "=")
			if !ok {
				return command.Usagef("expected --header KEY=VALUE, got %q", header)
			}
			f.headers = append(f.headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if err := f.encoder.open(ctx, a); err != nil {
				return err
			}
			if err := f.fields.open(&f.encoder, f.asCSV); err != nil {
				return err
			}
			p, err := f.open(ctx, a, *codec)
			if err != nil {
				return err
			}
			defer p.Client.Close()
			f.plain = findSubjects(ctx, a, *f.encoder.url, f.topic)
			if timeout, given := conn.Timeout(); given {
				p.Config.DeliveryTimeout, p.Config.MaxBlock = timeout, min(timeout, p.Config.MaxBlock)
			}
			deadline.Suspend(ctx) // await bounds the wait for each acknowledgement
			return f.run(ctx, env, p)
		})
	}
	return c
}

// open makes a producer whose records and batches may be as large as the topic allows.
func (f *feed) open(ctx context.Context, a *client.Admin, codec string) (*client.Producer, error) {
	t, err := connect.Topic(ctx, a, f.topic)
	if err != nil {
		return nil, err
	}
	f.partitions = len(t.Partitions)
	if err := checkPartition(t, f.partition); err != nil {
		return nil, err
	}
	limit := int64(1 << 20)
	configs, _ := a.Configs(ctx, kmsg.ConfigResourceTypeTopic, f.topic) // a producer need not be allowed to see them
	for _, c := range configs {
		if c.Name == "cleanup.policy" && c.Value != nil {
			f.compacted = strings.Contains(*c.Value, "compact")
		}
		if c.Name == "max.message.bytes" && c.Value != nil {
			limit, _ = strconv.ParseInt(*c.Value, 10, 64)
		}
	}
	limit = min(max(limit, 1024), recordBytesMax)
	props := client.Properties{
		"max.request.size": strconv.FormatInt(limit, 10), "buffer.memory": strconv.FormatInt(max(limit, 32<<20), 10),
		"max.block.ms": "10000", "request.timeout.ms": "25000",
	}
	if !a.Properties.Has("request.timeout.ms") && !a.Properties.Has("linger.ms") {
		props["delivery.timeout.ms"] = "30000"
	}
	maps.Copy(props, a.Properties)
	if codec != "" {
		props["compression.type"] = codec
	}
	config, err := props.ProducerConfig(client.Unobserved, "quire-produce")
	if err != nil {
		return nil, err
	}
	// franz-go's delivery timeout spares a batch in flight; see await.
	opts := []kgo.Opt{kgo.RecordDeliveryTimeout(0), kgo.ProducerBatchMaxBytes(int32(min(max(config.MaxRequest, 1024), recordBytesMax)))}
	config.DialWith(f.refusals.Watch(a.Dial))
	if f.partition >= 0 || f.keepPartitions {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return config.NewProducer(opts...)
}

func checkPartition(t *kmsg.MetadataResponseTopic, partition int32) error {
	if int(partition) >= len(t.Partitions) {
		return fmt.Errorf("topic %s has no partition %d; its last is %d", *t.Topic, partition, len(t.Partitions)-1)
	}
	return nil
}

// run sends the input. After a failure or a signal, the goroutine that reads is left waiting for input until the process ends.
func (f *feed) run(ctx context.Context, env command.Env, p *client.Producer) error {
	signals := env.Signals()
	f.ctx, f.stop = context.WithCancel(ctx)
	readsInput := !f.tombstone || f.key == nil
	if readsInput && command.IsTerminal(env.Stdin) {
		fmt.Fprintln(env.Stderr, "Type the records, and end with Ctrl-D.")
	}
	go func() { f.fail(f.read(env.Stdin, p)) }()
	stopped := f.await(f.ctx.Done(), signals, p)
	f.fail(stopped)
	if !errors.Is(stopped, errStalled) { // what was read before a failure or a signal is still sent
		flushing, flushed := context.WithCancel(ctx)
		defer flushed()
		go func() {
			f.sending.Lock()
			defer f.sending.Unlock()
			_ = p.Flush(flushing) // it fails only when run has returned
			flushed()
		}()
		stopped = cmp.Or(f.await(flushing.Done(), signals, p), stopped)
	}
	fmt.Fprintf(env.Stderr, "Wrote %s to %s.\n", command.Count(f.written.Load(), "record"), f.topic)
	if moved := f.moved.Load(); moved > 0 && f.partitions > 1 {
		fmt.Fprintf(env.Stderr, "Warning: %s with a key changed partition, so other records of those keys may be elsewhere. "+
			"--keep-partitions avoids that.\n", command.Count(moved, "record"))
	}
	if failure := f.failure.Load(); failure != nil {
		return *failure
	}
	return stopped
}

var errStalled = errors.New("the cluster did not acknowledge the other records in time, though it may have written some; see quire topic describe")

// await waits for done. It fails at a signal, or when records have waited for delivery.timeout.ms and none was written.
func (f *feed) await(done <-chan struct{}, signals <-chan os.Signal, p *client.Producer) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for written, since := f.written.Load(), time.Now(); time.Since(since) < p.Config.DeliveryTimeout; {
		select {
		case <-done:
			return nil
		case sig := <-signals:
			return &command.ExitError{Code: command.SignalCode(sig)}
		case <-tick.C:
		}
		if now := f.written.Load(); now != written || p.Client.BufferedProduceRecords() == 0 {
			written, since = now, time.Now()
		}
	}
	return errStalled
}

// fail ends the reading, and keeps the first error.
func (f *feed) fail(err error) {
	if err != nil {
		f.failure.CompareAndSwap(nil, &err)
	}
	f.stop()
}

func (f *feed) read(in io.Reader, p *client.Producer) error {
	limit := int(min(p.Config.MaxRequest, recordBytesMax))
	if f.tombstone && f.key != nil {
		return f.send(p, &kgo.Record{Key: f.key}, 1)
	}
	if f.whole {
		value, err := io.ReadAll(io.LimitReader(in, int64(limit)+1))
		if err != nil {
			return fmt.Errorf("cannot read the input: %w", err)
		}
		return f.send(p, &kgo.Record{Key: f.key, Value: value}, 1)
	}
	text := bufio.NewReader(in)
	first, err := text.Peek(1)
	if errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot read the input: %w", err)
	}
	if in = text; first[0] >= 0xef { // a byte order mark may follow; other input is not kept waiting for more bytes
		in = transform.NewReader(text, unicode.BOMOverride(transform.Nop))
	}
	if f.asCSV {
		return f.readCSV(in, p, limit)
	}
	longest := limit
	if f.asJSON {
		longest = min(limit, recordBytesMax/6) * 6 // an escaped byte takes up to six
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, longest+bufio.MaxScanTokenSize)
	line := 1
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if line == 1 {
			f.warnOfCR(data)
		}
		return bufio.ScanLines(data, atEOF)
	})
	for ; lines.Scan(); line++ {
		if f.skips(lines.Bytes()) {
			continue
		}
		r, err := f.record(bytes.Clone(lines.Bytes()))
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		f.warnOfSeconds(r, line)
		if err := f.send(p, r, line); err != nil {
			return err
		}
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return tooLarge(p, line)
	} else if err != nil {
		return fmt.Errorf("cannot read the input: %w", err)
	}
	return nil
}

func (f *feed) readCSV(in io.Reader, p *client.Producer, limit int) error {
	table, err := openCSV(in, f.csvSeparator, limit+bufio.MaxScanTokenSize, func(line int) {
		fmt.Fprintf(f.stderr, "Warning: line %d is not UTF-8, so the input is read as Windows-1252. "+
			"Convert any other encoding first, for example with iconv.\n", line)
	})
	if err == nil {
		err = f.fields.checkHeader(table)
	}
	for err == nil {
		err = f.sendRow(table, p)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (f *feed) sendRow(table *csvTable, p *client.Producer) error {
	cells, line, err := table.next()
	if err != nil {
		return err
	}
	r, err := f.fields.fromRow(table, cells)
	if err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	if f.key != nil {
		r.Key = f.key
	}
	return f.send(p, r, line)
}

// skips reports whether a line is empty, or is blank where that cannot be a record.
func (f *feed) skips(line []byte) bool {
	if len(bytes.TrimSpace(line)) > 0 {
		return false
	}
	lacksSeparator := !bytes.Contains(line, []byte(f.separator))
	return len(line) == 0 || f.asJSON || f.encoder.valueSubject != "" || f.fields.keyField != "" || lacksSeparator
}

// warnOfCR warns once if the first line of the input has a carriage return inside it, as a file with CR line endings does.
func (f *feed) warnOfCR(input []byte) {
	first, _, _ := bytes.Cut(input, []byte("\n"))
	if !f.warnedOfCR && bytes.ContainsRune(bytes.TrimRight(first, "\r"), '\r') {
		f.warnedOfCR = true
		fmt.Fprintln(f.stderr, `Warning: line 1 contains a carriage return (CR), which does not end a record. `+
			`If the lines end in CR only, convert them with tr '\r' '\n'.`)
	}
}

// warnOfSeconds warns once about a timestamp that is in 1970 as milliseconds, and from 2001 to 2286 as seconds.
func (f *feed) warnOfSeconds(r *kgo.Record, line int) {
	if ms := r.Timestamp.UnixMilli(); !f.warnedOfSeconds && ms >= 1e9 && ms < 1e10 {
		f.warnedOfSeconds = true
		fmt.Fprintf(f.stderr, "Warning: line %d: timestamps are in milliseconds, so %d is %s, and retention may delete the record soon.\n",
			line, ms, r.Timestamp.UTC().Format(time.DateOnly))
	}
}

func (f *feed) record(line []byte) (*kgo.Record, error) {
	switch {
	case f.asJSON:
		return fromJSON(line)
	case f.tombstone:
		return &kgo.Record{Key: line}, nil
	case f.fields.keyField != "":
		return f.fields.fromLine(line)
	case f.separator == "":
		return &kgo.Record{Key: f.key, Value: line}, nil
	}
	key, value, ok := bytes.Cut(line, []byte(f.separator))
	if !ok {
		return nil, fmt.Errorf("the key separator %q is missing", f.separator)
	}
	return &kgo.Record{Key: key, Value: value}, nil
}

func (f *feed) send(p *client.Producer, r *kgo.Record, line int) error {
	if err := f.encoder.encode(r); err != nil {
		return fmt.Errorf("line %d: %s", line, command.Printable(err.Error()))
	}
	origin, partition := r.Partition, f.partition
	if f.keepPartitions {
		if partition = origin; origin < 0 || int(origin) >= f.partitions {
			return fmt.Errorf(`line %d: --keep-partitions needs a "partition" from 0 to %d`, line, f.partitions-1)
		}
	}
	copiedByKey := f.asJSON && origin >= 0 && r.Key != nil && f.partition < 0
	f.sending.Lock()
	defer f.sending.Unlock()
	if f.ctx.Err() != nil {
		return f.ctx.Err()
	}
	r.Topic, r.Partition, r.Headers = f.topic, partition, append(r.Headers, f.headers...)
	f.plain.check(f.stderr, r, line)
	p.Send(p.Client.Context(), r, func(_ *kgo.Record, err error) {
		switch {
		case err == nil:
			f.written.Add(1)
			if copiedByKey && r.Partition != origin {
				f.moved.Add(1)
			}
		case client.Is(err, kerr.MessageTooLarge):
			f.fail(tooLarge(p, line))
		case client.Is(err, kerr.PolicyViolation): // franz-go drops the broker's message
			f.fail(fmt.Errorf("topic %s is read-only (POLICY_VIOLATION). Write to the other cluster that quire mirror status names, "+
				"or open a copy with quire mirror promote", f.topic))
		case client.IsDenied(err):
			f.fail(client.Needs(err, "Write on topic "+f.topic))
		case client.Is(err, kerr.InvalidRecord), client.Is(err, kerr.InvalidTimestamp):
			f.refuse(r, line, err)
		default:
			f.fail(fmt.Errorf("line %d: %w", line, err))
		}
	})
	return nil
}

func tooLarge(p *client.Producer, line int) error {
	return fmt.Errorf("line %d is too large: a record must fit the topic's max.message.bytes, a third of the broker's memory limit, "+
		"and max.request.size of --command-config, now %s", line, units.FormatSize(p.Config.MaxRequest))
}
