package kafka07

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/kafka07"
)

// The headers of an imported record say where it came from, so that an interrupted import can continue.
const (
	headerSource = "quire.classic.source" // the partition's name, such as my_topic_0
	headerOffset = "quire.classic.offset" // of the entry, in decimal
	headerIndex  = "quire.classic.index"  // of the message in a compressed entry, in decimal; others have none
)

const (
	// Records are collected up to these limits, and then sent and awaited as one transaction. So a batch is imported whole or not at all,
	// and nothing follows a failed one. A larger message gets a batch of its own.
	importBatchBytes   = 900_000
	importBatchRecords = 50_000
	// importRecordMax is the client's limit. The broker enforces the topic's.
	importRecordMax = 512 << 20
	// recordOverheadMax bounds the size of a record without its value and the texts of its headers.
	recordOverheadMax = 128

	// The search for the last imported record begins with this many records at the end, and then widens.
	resumeWindow   = 1000
	resumeGrowth   = 10
	resumePatience = 10 * time.Second // how long to wait for an expected record
)

func classicImport(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "import DIR --topic T",
		Short: "produce every message to a Kafka topic",
		Long: "Produces every message of a log to a Kafka topic, in order, each with its old offset in a header. Partition n becomes\n" +
			"partition n. An interrupted import resumes without duplicates: each batch is a transaction, and a new run fences the\n" +
			"previous one. Consume with isolation.level=read_committed. The import stops at an invalid entry.",
		Args:              oneDirectory,
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	topic := c.Flags().String("topic", "", "`TOPIC` to produce into; it is created if it is missing")
	conn := connect.FlagsWithStepTimeout(c)
	partition := c.Flags().Int32("partition", -1,
		"target partition `N`, when importing one log (default: the number in the directory name)")
	c.Flags().Lookup("partition").DefValue = "0" // the help text states the default
	skip := c.Flags().Bool("skip-invalid", false, "skip invalid entries and report them on standard error")
	c.RunE = func(_ *cobra.Command, args []string) error {
		dir := args[0]
		if *topic == "" {
			return command.Usagef("--topic is needed")
		}
		props, err := conn.Properties()
		if err != nil {
			return err
		}
		complaints := &sharedWriter{w: env.Stderr}
		defer complaints.close()
		i := importer{env: env, complaints: complaints, name: c.CommandPath(), topic: *topic, skip: *skip, config: props}
		logs, err := classicLogs(dir)
		if err != nil {
			return err
		}
		if *partition >= 0 && len(logs) > 1 {
			return command.Usagef("--partition is for one log, and %s holds %d", dir, len(logs))
		}
		jobs, err := importJobs(logs, *partition)
		if err != nil {
			return err
		}
		// The first signal stops the run after the current batch. The second stops it at once, and that batch may or may not be committed.
		alive, stop := conn.Start(context.Background())
		defer stop()
		ctx, cancel := context.WithCancel(alive)
		defer cancel()
		var abort context.CancelFunc
		i.sending, abort = context.WithCancel(alive)
		defer abort()
		signals, watched := env.Signals(), make(chan struct{})
		go func() {
			defer close(watched)
			select {
			case <-signals:
				cancel()
			case <-ctx.Done():
			}
			select {
			case <-signals:
				abort()
			case <-i.sending.Done():
			}
		}()
		err = conn.Use(ctx, func(ctx context.Context, a *client.Admin) error { return i.run(ctx, a, jobs) })
		interrupted := ctx.Err() != nil && alive.Err() == nil
		cancel()
		abort()
		<-watched
		complaints.close()
		switch {
		case interrupted:
			fmt.Fprintf(env.Stderr, "%s: interrupted; run it again to resume\n", c.CommandPath())
			return command.Exit(command.ExitFailure)
		case err != nil:
			return err
		case i.skipped > 0:
			fmt.Fprintf(env.Stderr, "%s: %d invalid entries or ranges were skipped\n", c.CommandPath(), i.skipped)
			return command.Exit(command.ExitFailure)
		}
		return nil
	}
	return c
}

// An importJob is a log and the partition that it goes to.
type importJob struct {
	classicLog
	partition int32
}

// importJobs chooses the target partition of each log. partition is the one that the user gave, or -1.
func importJobs(logs []classicLog, partition int32) ([]importJob, error) {
	var jobs []importJob
	topics := map[string]bool{}
	for _, l := range logs {
		to := l.tp.Partition
		if partition >= 0 {
			to = partition
		} else if l.tp == (kafka07.TopicPartition{}) {
			return nil, fmt.Errorf("%s: the name has no partition number: use --partition", l.path)
		}
		topics[l.tp.Topic] = true
		jobs = append(jobs, importJob{l, to})
	}
	if len(topics) > 1 {
		return nil, fmt.Errorf("the directory holds logs of several topics: import each partition's directory, or a directory that holds one topic (%v)", slices.Sorted(maps.Keys(topics)))
	}
	return jobs, nil
}

// An importer is one run of import.
type importer struct {
	env command.Env
	// complaints is standard error. The clients' goroutines write to it too.
	complaints io.Writer
	name       string
	topic      string
	skip       bool
	config     client.Properties
	conn       []kgo.Opt
	sending    context.Context // of batches
	skipped    int
}

func (i *importer) run(ctx context.Context, a *client.Admin, jobs []importJob) (err error) {
	if i.conn, _, err = i.config.ConnectionOptions(warnings{client.Unobserved, i.complaints, i.name}, "quire-classic-import"); err != nil {
		return err
	}
	i.conn = append(i.conn, kgo.Dialer(a.Dial))
	err = i.makeTopic(ctx, jobs)
	if errors.Is(err, kerr.TopicAlreadyExists) { // an interrupted run's request arrived after all
		err = i.makeTopic(ctx, jobs)
	}
	if err != nil {
		return err
	}
	for _, job := range jobs {
		if err := i.log(ctx, job); err != nil {
			return fmt.Errorf("%s: %w", job.name, err)
		}
	}
	return nil
}

// producerFor creates the client that imports a log. Its transactional id depends on the log and the partition, so it fences an
// earlier run. That run's last batch is then committed or aborted, and cannot arrive later.
func (i *importer) producerFor(ctx context.Context, job importJob) (*kgo.Client, error) {
	producer, err := kgo.NewClient(append(slices.Clone(i.conn),
		kgo.TransactionalID(fmt.Sprintf("quire-classic-import-%s-%d-%s", i.topic, job.partition, job.name)),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ManualFlushing(),
		kgo.ProducerBatchMaxBytes(importRecordMax),
		kgo.BrokerMaxWriteBytes(importRecordMax+1<<20),
		kgo.MaxBufferedBytes(2*importRecordMax),
		kgo.MaxBufferedRecords(2*importBatchRecords),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	)...)
	if err != nil {
		return nil, err
	}
	if _, _, err := producer.ProducerID(ctx); err != nil {
		producer.Close()
		return nil, fmt.Errorf("beginning transactions: %w", err)
	}
	return producer, nil
}

// makeTopic creates the topic, or checks that it has enough partitions. It uses a client of its own, because a client caches for a
// while that a topic did not exist.
func (i *importer) makeTopic(ctx context.Context, jobs []importJob) error {
	client, err := kgo.NewClient(i.conn...)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	needed := int32(0)
	for _, job := range jobs {
		needed = max(needed, job.partition+1)
	}
	d, err := describeTopic(ctx, admin, i.topic)
	if err != nil {
		return err
	}
	switch {
	case errors.Is(d.Err, kerr.UnknownTopicOrPartition) || d.Topic == "":
		_, err := admin.CreateTopic(ctx, needed, -1, nil, i.topic)
		return err
	case d.Err != nil:
		return fmt.Errorf("topic %s: %w", i.topic, d.Err)
	case int32(len(d.Partitions)) < needed:
		return fmt.Errorf("topic %s has %d partitions, and %d are needed", i.topic, len(d.Partitions), needed)
	}
	return nil
}

// describeTopic asks again while a broker answers that is behind with its metadata.
func describeTopic(ctx context.Context, admin *kadm.Client, name string) (d kadm.TopicDetail, _ error) {
	err := client.Retry{}.Do(ctx, func() error {
		details, err := admin.ListTopics(ctx, name)
		if d = details[name]; err == nil && errors.Is(d.Err, kerr.LeaderNotAvailable) {
			return client.Transientf("topic %s: %w", name, d.Err)
		}
		return err
	})
	return d, err
}

// An importedAt is the place of the last message that is in the topic.
type importedAt struct {
	offset kafka07.Offset
	index  int // -1: the entry is not compressed
}

// log imports one log.
func (i *importer) log(ctx context.Context, job importJob) error {
	producer, err := i.producerFor(ctx, job)
	if err != nil {
		return err
	}
	defer producer.Close()
	last, found, err := i.lastImported(ctx, kadm.NewClient(producer), job)
	if err != nil {
		return fmt.Errorf("finding the last imported record in %s, partition %d: %w", i.topic, job.partition, err)
	}
	s, err := kafka07.Scan(vfs.OS(), job.path)
	if err != nil {
		return err
	}
	defer s.Close()
	if found {
		s.SkipTo(last.offset)
	}
	bar := command.NewProgress(i.env.Stderr)
	bar.Total = s.Bytes()
	defer bar.Clear()
	b := importBatch{ctx: i.sending, producer: producer, topic: i.topic, partition: job.partition, source: job.name}
	for s.Next() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		deadline.Renew(ctx)
		item := s.Item()
		bar.Add(s.Done()-bar.Done, job.name)
		if found && item.Offset < last.offset {
			continue
		}
		fault := item.Err
		if fault == nil && item.Entry == nil {
			fault = fmt.Errorf("the entry has %d bytes, too many for a record", item.Size)
		}
		if fault == nil {
			done := -1
			if found && item.Offset == last.offset {
				done = last.index + 1 // the imported messages of this entry; all, if it is not compressed
				if last.index < 0 {
					continue
				}
			}
			if fault, err = b.addEntry(item, done); err != nil {
				return err
			}
		}
		if fault != nil {
			if err := i.invalid(&b, item, fault); err != nil {
				return err
			}
		}
	}
	if err := errors.Join(s.Err(), b.send()); err != nil {
		return err
	}
	bar.Clear()
	note := ""
	if found {
		note = fmt.Sprintf(", after offset %d, where an earlier run ended", last.offset)
	}
	fmt.Fprintf(i.env.Stdout, "%s: imported %d messages into %s, partition %d%s\n", job.name, b.sent, i.topic, job.partition, note)
	return nil
}

// invalid handles an entry that cannot be imported. It either ends the import after all earlier entries, or prints a warning.
func (i *importer) invalid(b *importBatch, item kafka07.Item, fault error) error {
	err := fmt.Errorf("%s: no valid entry at byte %d, offset %d: %w", item.File, item.Pos, item.Offset, fault)
	if i.skip {
		i.skipped++
		fmt.Fprintf(i.complaints, "%s: %s: %v\n", i.name, b.source, err)
		return nil
	}
	if e := b.send(); e != nil {
		return e
	}
	return fmt.Errorf("imported %d messages, then %w", b.sent, err)
}

// An importBatch is the records of one transaction.
type importBatch struct {
	ctx       context.Context // of sending
	producer  *kgo.Client
	topic     string
	partition int32
	source    string

	records []*kgo.Record
	bytes   int
	sent    int64
}

// addEntry adds the messages of an entry from index skip on, and sends the batch when it is full. fault is the entry's damage; no
// message of a damaged entry is added.
func (b *importBatch) addEntry(item kafka07.Item, skip int) (fault, err error) {
	codec, fault := item.Codec()
	if fault != nil {
		return fault, nil
	}
	var payloads [][]byte
	fault = item.Entry.Messages(classicInflateMax, func(p []byte) error {
		payloads = append(payloads, slices.Clone(p))
		return nil
	})
	if fault != nil {
		return fault, nil
	}
	for n, p := range payloads {
		if n < skip {
			continue
		}
		r := &kgo.Record{Topic: b.topic, Partition: b.partition, Value: p, Headers: []kgo.RecordHeader{
			{Key: headerSource, Value: []byte(b.source)},
			{Key: headerOffset, Value: strconv.AppendInt(nil, int64(item.Offset), 10)},
		}}
		if codec != record.None {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: headerIndex, Value: strconv.AppendInt(nil, int64(n), 10)})
		}
		size := recordOverheadMax + len(p)
		for _, h := range r.Headers {
			size += len(h.Key) + len(h.Value)
		}
		if b.bytes+size > importBatchBytes || len(b.records) >= importBatchRecords {
			if err := b.send(); err != nil {
				return nil, err
			}
		}
		b.records, b.bytes = append(b.records, r), b.bytes+size
	}
	return nil, nil
}

// endTimeout bounds the wait for the coordinator at the end of a transaction.
const endTimeout = time.Minute

// send produces what was gathered as one transaction, and waits for it.
func (b *importBatch) send() error {
	if len(b.records) == 0 {
		return nil
	}
	if err := b.producer.BeginTransaction(); err != nil {
		return err
	}
	var first error
	for _, r := range b.records {
		b.producer.Produce(b.ctx, r, func(r *kgo.Record, err error) {
			if err != nil && first == nil { // promises are called one after the other
				at, _ := placeOf(r, b.source)
				first = fmt.Errorf("the message at offset %d was rejected: %w", at.offset, err)
			}
		})
	}
	if err := b.producer.Flush(b.ctx); err != nil { // without an error, all promises have been called
		return err
	}
	if first != nil {
		return errors.Join(first, client.EndTransaction(b.ctx, b.producer, kgo.TryAbort, endTimeout))
	}
	if err := client.EndTransaction(b.ctx, b.producer, kgo.TryCommit, endTimeout); err != nil {
		return fmt.Errorf("the transaction of %d messages has an unknown outcome: %w", len(b.records), err)
	}
	b.sent += int64(len(b.records))
	b.records, b.bytes = b.records[:0], 0
	return nil
}

// placeOf reads the headers of a record; false: it was not imported from source.
func placeOf(r *kgo.Record, source string) (at importedAt, ok bool) {
	at.index = -1
	ours := false
	for _, h := range r.Headers {
		switch h.Key {
		case headerSource:
			ours = string(h.Value) == source
		case headerOffset:
			n, err := strconv.ParseInt(string(h.Value), 10, 64)
			at.offset, ok = kafka07.Offset(n), err == nil
		case headerIndex:
			n, err := strconv.Atoi(string(h.Value))
			if err != nil {
				return at, false
			}
			at.index = n
		}
	}
	return at, ok && ours
}

// lastImported finds the last committed record from the job's source in its partition. No other is in flight: see producerFor.
func (i *importer) lastImported(ctx context.Context, admin *kadm.Client, job importJob) (last importedAt, found bool, err error) {
	start, end, err := i.bounds(ctx, admin, job.partition)
	if err != nil {
		return last, false, err
	}
	to := end
	for window := int64(resumeWindow); !found && to > start; window *= resumeGrowth {
		from := max(start, to-window)
		if last, found, err = i.lastWithin(ctx, admin, job, from, to, resumePatience); err != nil {
			return last, false, err
		}
		deadline.Renew(ctx)
		to = from
	}
	return last, found, nil
}

// bounds returns the partition's start offset and last stable offset. A new topic may take a while to reach all brokers.
func (i *importer) bounds(ctx context.Context, admin *kadm.Client, partition int32) (start, end int64, err error) {
	err = client.Retry{}.Do(ctx, func() (err error) {
		if start, end, err = i.askBounds(ctx, admin, partition); kerr.IsRetriable(err) {
			return client.Transient(err)
		}
		return err
	})
	return start, end, err
}

func (i *importer) askBounds(ctx context.Context, admin *kadm.Client, partition int32) (start, end int64, err error) {
	starts, err := admin.ListStartOffsets(ctx, i.topic)
	if err != nil {
		return 0, 0, err
	}
	ends, err := admin.ListCommittedOffsets(ctx, i.topic)
	if err != nil {
		return 0, 0, err
	}
	s, ok1 := starts.Lookup(i.topic, partition)
	e, ok2 := ends.Lookup(i.topic, partition)
	if err := cmp.Or(s.Err, e.Err); err != nil {
		return 0, 0, err
	}
	if !ok1 || !ok2 {
		return 0, 0, kerr.UnknownTopicOrPartition
	}
	return s.Offset, e.Offset, nil
}

// checkLocal fails for an offset that is only in remote storage, where empty fetches do not show that no records are left.
func (i *importer) checkLocal(ctx context.Context, admin *kadm.Client, partition int32, offset int64) error {
	starts, err := admin.ListLocalLogStartOffsets(ctx, i.topic)
	local, _ := starts.Lookup(i.topic, partition)
	if err = cmp.Or(err, local.Err); err == nil && offset < local.Offset {
		return fmt.Errorf("%s-%d: offset %d is in remote storage, which does not answer", i.topic, partition, offset)
	}
	return err
}

// lastWithin finds the last record of the job's source among those from one offset up to another.
func (i *importer) lastWithin(ctx context.Context, admin *kadm.Client, job importJob, from, to int64, patience time.Duration) (last importedAt, found bool, err error) {
	consumer, err := kgo.NewClient(append(slices.Concat(i.conn, client.FetchBudgetOptions()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{i.topic: {job.partition: kgo.NewOffset().At(from)}}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // the last record may be a marker
	)...)
	if err != nil {
		return last, false, err
	}
	defer consumer.Close()
	silences := 0
	for next := from; next < to; {
		poll, cancel := context.WithTimeout(ctx, patience)
		fetches := consumer.PollFetches(poll)
		silent := poll.Err() != nil && ctx.Err() == nil
		cancel()
		if ctx.Err() != nil {
			return last, false, ctx.Err()
		}
		if silent {
			// Either the last offsets have no records any more, or the broker hangs. Resuming too early would write records twice. So send
			// another request, and if the broker answers that, fetch once more.
			if silences++; silences > 1 {
				return last, found, i.checkLocal(ctx, admin, job.partition, next)
			}
			if _, _, err := i.bounds(ctx, admin, job.partition); err != nil {
				return last, false, err
			}
			continue
		}
		silences = 0
		if err := fetches.Err(); err != nil && !errors.Is(err, client.ErrOverBudget) {
			return last, false, client.WithoutAdvice(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset < to {
				if at, ok := placeOf(r, job.name); ok {
					last, found = at, true
				}
			}
			next = r.Offset + 1
		})
	}
	return last, found, nil
}

// warnings prints why a client cannot connect, since the import would otherwise wait in silence.
type warnings struct {
	client.Observer // handles the other events
	stderr          io.Writer
	command         string
}

func (w warnings) Unresolved(address, host string) {
	fmt.Fprintf(w.stderr, "%s: %s is left out, because the host name %s is unknown\n", w.command, address, host)
}

func (w warnings) ConnectFailed(f client.ConnectFailure) {
	cause := "the node may be down"
	if f.Refusal != nil {
		cause = client.AsError(f.Refusal).Error()
	} else if f.Loopback {
		cause = client.LoopbackAdvice
	}
	fmt.Fprintf(w.stderr, "%s: cannot connect to %s: %s\n", w.command, f.Address, cause)
}
