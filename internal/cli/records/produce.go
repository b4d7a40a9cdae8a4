package records

import (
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

// A feed writes the records of an input to a topic.
type feed struct {
	plain          plainWarning
	compacted      bool // the topic is known to be compacted
	refusals       client.Refusals
	refused        *refusedBatch // the first; only the records' callbacks use it, which run one at a time
	topic          string
	input          input
	producer       *client.Producer
	headers        []kgo.RecordHeader
	partition      int32 // -1: by key
	keepPartitions bool
	stderr         io.Writer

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
	conn, f := connect.FlagsWithStepTimeout(c), &feed{stderr: env.Stderr, input: input{stdout: env.Stdout, stderr: env.Stderr}}
	headers := c.Flags().StringArrayP("header", "H", nil, "add the header `KEY=VALUE`; may be repeated")
	c.Flags().Int32VarP(&f.partition, "partition", "p", 0, "write to partition `N`")
	c.Flags().BoolVar(&f.keepPartitions, "keep-partitions", false, "with --json, write each record to the partition that its line names")
	codec := c.Flags().StringP("compression", "z", "", "compress with `CODEC`: gzip, snappy, lz4 or zstd")
	command.Offer(c.Flags(), "compression", codecs...)
	f.input.define(c.Flags())
	c.RunE = func(_ *cobra.Command, words []string) error {
		f.topic = words[0]
		if err := f.input.check(c.Flags()); err != nil {
			return err
		}
		switch {
		case c.Flags().Changed("partition") && f.keepPartitions:
			return command.Usagef("give either --partition or --keep-partitions")
		case f.partition < 0:
			return command.Usagef("--partition is negative")
		case *codec != "" && !slices.Contains(codecs, *codec):
			return command.Usagef("no compression %q", *codec)
		case f.keepPartitions && !f.input.asJSON:
			return command.Usagef("--keep-partitions needs --json")
		case !c.Flags().Changed("partition"):
			f.partition = -1
		}
		for _, header := range *headers {
			name, value, ok := strings.Cut(header, "=")
			if !ok {
				return command.Usagef("expected --header KEY=VALUE, got %q", header)
			}
			f.headers = append(f.headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if err := f.input.open(ctx, a); err != nil {
				return err
			}
			p, err := f.open(ctx, a, *codec)
			if err != nil {
				return err
			}
			defer p.Client.Close()
			f.producer = p
			f.plain = findSubjects(ctx, a, *f.input.encoder.url, f.topic)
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
	if f.input.readsStdin() && command.IsTerminal(env.Stdin) {
		fmt.Fprintln(env.Stderr, "Type the records, and end with Ctrl-D.")
	}
	go func() { f.fail(f.input.read(env.Stdin, f.limit(), f)) }()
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
	verb := "Wrote"
	if f.input.dryRun {
		verb = "Would write"
	}
	fmt.Fprintf(env.Stderr, "%s %s to %s.\n", verb, command.Count(f.written.Load(), "record"), f.topic)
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

func (f *feed) refuse(_ *kgo.Record, line int, cause error) error {
	return fmt.Errorf("line %d: %s", line, command.Printable(cause.Error()))
}

func (f *feed) write(r *kgo.Record, line int) error {
	p := f.producer
	origin, partition := r.Partition, f.partition
	if f.keepPartitions {
		if partition = origin; origin < 0 || int(origin) >= f.partitions {
			return fmt.Errorf(`line %d: --keep-partitions needs a "partition" from 0 to %d`, line, f.partitions-1)
		}
	}
	copiedByKey := f.input.asJSON && origin >= 0 && r.Key != nil && f.partition < 0
	f.sending.Lock()
	defer f.sending.Unlock()
	if f.ctx.Err() != nil {
		return f.ctx.Err()
	}
	r.Topic, r.Partition, r.Headers = f.topic, partition, append(r.Headers, f.headers...)
	f.plain.check(f.stderr, r, line)
	if f.input.dryRun {
		f.written.Add(1)
		return nil
	}
	p.Send(p.Client.Context(), r, func(_ *kgo.Record, err error) {
		switch {
		case err == nil:
			f.written.Add(1)
			if copiedByKey && r.Partition != origin {
				f.moved.Add(1)
			}
		case client.Is(err, kerr.MessageTooLarge):
			f.fail(tooLarge(f.limit(), line))
		case client.Is(err, kerr.PolicyViolation): // franz-go drops the broker's message
			f.fail(fmt.Errorf("topic %s is read-only (POLICY_VIOLATION). Write to the other cluster that quire mirror status names, "+
				"or open a copy with quire mirror promote", f.topic))
		case client.IsDenied(err):
			f.fail(client.Needs(err, "Write on topic "+f.topic))
		case client.Is(err, kerr.InvalidRecord), client.Is(err, kerr.InvalidTimestamp):
			f.refuseBatch(r, line, err)
		default:
			f.fail(fmt.Errorf("line %d: %w", line, err))
		}
	})
	return nil
}

func (f *feed) limit() int { return int(min(f.producer.Config.MaxRequest, recordBytesMax)) }

func tooLarge(limit, line int) error {
	return fmt.Errorf("line %d is too large: a record must fit the topic's max.message.bytes, a third of the broker's memory limit, "+
		"and max.request.size of --command-config, now %s", line, units.FormatSize(int64(limit)))
}
