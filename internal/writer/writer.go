package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/serde"
)

const (
	// A round is sent when it has this many bytes or records.
	roundBytes   = 8 << 20
	roundRecords = 32 << 10

	defaultPatience   = 30 * time.Second
	defaultSearchKeys = 1_000_000
)

// Options say how a Writer treats its records. The zero value is safe.
type Options struct {
	// KeepPartitions writes each record to its Partition. Otherwise its key decides.
	KeepPartitions bool
	// Partitioner, unless it is nil, places the keys, and the topic is not read to find out where they go.
	Partitioner *partitioner.Partitioner
	Timestamps  Timestamps
	// Schemas, unless it is nil, replaces the schema ids of another registry. A record's Topic is then the one that it came from.
	Schemas *serde.Translator
	// Reject, unless it is nil, gets each refused record, and the rest goes on unless it fails.
	Reject func(*Refusal) error
	// Written, unless it is nil, gets the place and the stored timestamp of each record that all in-sync replicas have.
	Written func(position int64, partition int32, offset int64, at time.Time)
	// Producer, unless it is nil, is that of an earlier Writer of the topic. It saves the brokers from remembering one more id.
	Producer *Producer
	// Notice, unless it is nil, gets a sentence for the user when keys are placed by a guess, or by another rule than Java's.
	Notice func(string)
	// Job, unless it is "", makes the Writer write in transactions. See Commit.
	Job string
	// SearchKeysMax bounds the search for a key in a topic that shows no partitioner, which also ends after as many KiB of records.
	// The default is a million, for which the search takes about 100 MB of memory.
	SearchKeysMax int
	// Patience is how long the cluster may take without any progress. The default is 30 s.
	Patience time.Duration
	// Once sends each batch once and requests no producer id, for a caller that has its own way to repeat a failed write.
	Once bool
	// DryRun makes the checks that need no write. It changes nothing, and counts the records that pass as written.
	DryRun bool
}

// A Result says what has become of the records so far.
type Result struct {
	// Written counts a tombstone once for each partition that has its key. With a Job, it includes the uncommitted records.
	Written int64
	// Rejected counts the calls of Options.Reject.
	Rejected int64
	// Offset is that of the last record that was written.
	Offset int64

	// The rest is set after a failure, and has the positions that Write was given, in order.
	// Missing has the records that are neither written nor rejected. Doubtful has those of them that may be written after all.
	Missing, Doubtful []int64
	// Beyond has the records that were written although they came after the first that is missing.
	Beyond []int64
}

// A Writer writes to one topic. After its first error, each call returns that error.
type Writer struct {
	// Codec compresses the records from the next Write on.
	Codec record.Codec

	o      Options
	logs   *logs.Reader
	topic  topic
	placer placer
	sender sender
	job    *job // nil without Options.Job

	round  round
	result Result
	err    error
}

// Open learns what a topic needs. The Admin must route a client.BrokerRequest, and may be a client.CoordinatorAdmin.
func Open(ctx context.Context, a *client.Admin, name string, o Options) (*Writer, error) {
	o.Patience = cmp.Or(o.Patience, defaultPatience)
	ctx, cancel := context.WithTimeout(ctx, o.Patience)
	defer cancel()
	w := &Writer{o: o, logs: &logs.Reader{Admin: a}}
	if err := w.topic.describe(ctx, w.logs, name); err != nil {
		return nil, err
	}
	w.placer = placer{
		topic: &w.topic, logs: w.logs, named: o.Partitioner, notice: o.Notice, patience: o.Patience,
		keysMax: cmp.Or(o.SearchKeysMax, defaultSearchKeys),
	}
	w.sender = sender{topic: &w.topic, logs: w.logs, producer: noProducer, once: o.Once, goesOn: o.Reject != nil}
	if p := o.Producer; p != nil && p.topic == w.topic.id {
		w.sender.producer, w.sender.sequences = p.producer, p.sequences
	}
	if o.Job != "" {
		w.job = &job{name: o.Job, sender: &w.sender}
		if err := w.job.open(ctx, o.DryRun); err != nil {
			return nil, err
		}
	}
	return w, nil
}

// A Producer is a producer id with its sequence numbers in one topic.
type Producer struct {
	producer
	topic     [16]byte
	sequences map[int32]int32
}

// Producer hands the Writer's id on, after its last Flush. It returns nil after a failure, and for a Job.
func (w *Writer) Producer() *Producer {
	if w.err != nil || w.job != nil || w.sender.producer == noProducer {
		return nil
	}
	return &Producer{w.sender.producer, w.topic.id, w.sender.sequences}
}

// PlaceBy replaces Options.KeepPartitions and Options.Partitioner from the next record on.
func (w *Writer) PlaceBy(keepPartitions bool, p *partitioner.Partitioner) {
	w.o.KeepPartitions, w.placer.named = keepPartitions, p
}

// Partitions counts the topic's partitions.
func (w *Writer) Partitions() int { return w.topic.partitions }

// TopicID is that of the topic that the records go to.
func (w *Writer) TopicID() [16]byte { return w.topic.id }

// Compacted reports whether the topic is known to be compacted.
func (w *Writer) Compacted() bool { return w.topic.compacted }

// BatchBytesMax is the topic's max.message.bytes, or Kafka's default if the user may not see it.
func (w *Writer) BatchBytesMax() int { return w.topic.batchBytesMax }

// SeesConfigs reports whether the user may see the topic's configs.
func (w *Writer) SeesConfigs() bool { return w.topic.configs != nil }

// SeesRecords reports whether the user may read the topic, and so find out where its keys are.
func (w *Writer) SeesRecords() bool { return !w.topic.unreadable }

// Number returns one of the topic's configs.
func (w *Writer) Number(key string, otherwise int64) int64 { return w.topic.number(key, otherwise) }

// NewProducerID returns an id for WriteAs.
func (w *Writer) NewProducerID(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, w.o.Patience)
	defer cancel()
	p, err := requestID(ctx, w.logs.Admin, nil)
	return p.id, client.Needs(err, "Write on topic "+w.topic.name)
}

// WriteAs continues the sequence of a producer in one partition, to which the next records must go. The leader then also recognises
// a batch that another process has sent. Call it before the first Write, or after a Flush.
func (w *Writer) WriteAs(producerID int64, partition, sequence int32) {
	w.sender.producer, w.sender.sequences = producer{id: producerID}, map[int32]int32{partition: sequence}
}

// Result returns what has become of the records that were flushed.
func (w *Writer) Result() Result { return w.result }

// Check returns why the topic's size limit or compaction would refuse a record, or nil. It writes nothing.
func (w *Writer) Check(r *kgo.Record) error { return w.topic.check(r, w.Codec) }

// Write takes a record, and keeps none of its memory. A zero or negative Timestamp means the present time. position is the caller's
// name for the record, such as its line. Write sets r.Partition to the partition that the record goes to.
// The error may be a *Refusal, also of an earlier record.
func (w *Writer) Write(ctx context.Context, r *kgo.Record, position int64) error {
	if w.err != nil {
		return w.err
	}
	prepared := *r
	partitions, err := w.prepare(ctx, &prepared)
	if refusal, refused := errors.AsType[refused](err); refused {
		return w.Refuse(ctx, r, position, refusal.error)
	} else if err != nil {
		return w.stop(ctx, position, err)
	}
	for _, partition := range partitions {
		w.round.add(&prepared, position, partition, w.Codec)
	}
	r.Partition = partitions[0]
	return w.flushIfFull(ctx)
}

// prepare makes a record ready for the topic, and returns its partitions. The error of a record that must not be written is a refused.
func (w *Writer) prepare(ctx context.Context, r *kgo.Record) ([]int32, error) {
	if w.o.Timestamps == NewTimestamps || r.Timestamp.UnixMilli() < 0 {
		r.Timestamp = time.Now()
	} else if w.o.Timestamps != KeepTimestamps {
		if err := w.topic.checkAge(r.Timestamp); err != nil {
			return nil, err
		}
	}
	if err := w.topic.check(r, w.Codec); err != nil {
		return nil, err
	}
	if w.o.Schemas != nil {
		if err := w.translate(ctx, r); err != nil {
			return nil, err
		}
	}
	if !w.o.KeepPartitions {
		return w.placer.place(ctx, r)
	}
	if r.Partition < 0 || int(r.Partition) >= w.topic.partitions {
		return nil, refusef("topic %s has no partition %d; its last is %d", w.topic.name, r.Partition, w.topic.partitions-1)
	}
	return w.placer.only(int(r.Partition)), nil
}

// translate changes none of the caller's memory. keeps I7
func (w *Writer) translate(ctx context.Context, r *kgo.Record) error {
	for _, isKey := range []bool{true, false} {
		field := serde.FieldOf(r, isKey)
		if !field.NeedsRegistry(serde.Auto) {
			continue
		}
		target := serde.Target{Topic: w.topic.name, NeedsSubject: w.topic.validates(isKey), DryRun: w.o.DryRun}
		field, changed, err := w.o.Schemas.Translate(ctx, field, target)
		switch {
		case serde.IsUnavailable(err):
			return err
		case err != nil:
			return refused{fmt.Errorf("its %s: %w", field.Name(), err)}
		case changed:
			field.PutInto(r)
		}
	}
	return nil
}

// Refuse treats a record that the caller will not write like one that the topic has refused.
func (w *Writer) Refuse(ctx context.Context, r *kgo.Record, position int64, cause error) error {
	if w.err != nil {
		return w.err
	}
	w.round.add(r, position, noPartition, record.None).refuse(cause)
	if w.o.Reject == nil {
		return w.Flush(ctx)
	}
	return w.flushIfFull(ctx)
}

// stop writes the records before a failure that is no refusal.
func (w *Writer) stop(ctx context.Context, position int64, cause error) error {
	w.err = cmp.Or(w.Flush(ctx), cause)
	w.result.Missing = append(w.result.Missing, position)
	return w.err
}

func (w *Writer) flushIfFull(ctx context.Context) error {
	if len(w.round.bytes) < roundBytes && len(w.round.items) < roundRecords {
		return nil
	}
	return w.Flush(ctx)
}

// ErrStalled means that no record was acknowledged for Options.Patience.
var ErrStalled = errors.New("the cluster did not acknowledge the records in time")

// Flush sends the records so far, and waits for them. keeps I2
func (w *Writer) Flush(ctx context.Context) error {
	if w.err != nil || len(w.round.items) == 0 {
		return w.err
	}
	var err error
	if !w.o.DryRun {
		err = w.send(ctx)
	}
	w.err = w.settle(err)
	w.round.reset()
	return w.err
}

func (w *Writer) send(caller context.Context) error {
	ctx, stop := deadline.Start(caller, w.o.Patience, ErrStalled)
	defer stop()
	queues := w.round.queues()
	if len(queues) == 0 {
		return nil
	}
	var err error
	if w.job != nil {
		err = w.job.addPartitions(ctx, queues)
	} else if !w.o.Once && w.sender.producer == noProducer {
		err = w.sender.requestID(ctx)
	}
	if err == nil {
		err = w.sender.send(ctx, queues, func() {
			deadline.Renew(caller)
			deadline.Renew(ctx)
		})
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %v", context.Cause(ctx), err)
	}
	return err
}

// settle counts the records of a round that was sent, and rejects the refused ones. keeps I3 and I4
func (w *Writer) settle(err error) error {
	r := &w.result
	for i := range w.round.items {
		it := &w.round.items[i]
		if it.state == isRefused {
			refusal := w.rejectOrKeep(it)
			if err = cmp.Or(err, refusal); refusal == nil {
				continue
			}
		}
		if it.state != isWritten && (it.state != isWaiting || !w.o.DryRun) {
			r.Missing = append(r.Missing, it.position)
			if it.state == isDoubtful {
				r.Doubtful = append(r.Doubtful, it.position)
			}
			continue
		}
		if w.o.Written != nil {
			w.o.Written(it.position, it.partition, it.offset, it.Timestamp)
		}
		if r.Written, r.Offset = r.Written+1, it.offset; len(r.Missing) > 0 {
			r.Beyond = append(r.Beyond, it.position)
		}
	}
	return err
}

// rejectOrKeep returns nil if Reject has taken a refused record.
func (w *Writer) rejectOrKeep(it *item) error {
	refusal := &Refusal{Record: new(it.Record), Position: it.position, Cause: it.cause}
	if w.o.Reject == nil {
		return refusal
	}
	if err := w.o.Reject(refusal); err != nil {
		return err
	}
	w.result.Rejected++
	return nil
}

// A Refusal is a record that was not written because of what it is. Another attempt would fail too.
type Refusal struct {
	// Record is valid until the next call of the Writer. If the broker has refused it, it has its new timestamp and schema ids.
	Record   *kgo.Record
	Position int64
	// Cause may wrap ErrTooLarge, ErrNoKey, ErrExpired, ErrPlaceUnknown, or a broker's code.
	Cause error
}

func (r *Refusal) Error() string { return r.Cause.Error() }
func (r *Refusal) Unwrap() error { return r.Cause }

// refused marks the cause of a Refusal.
type refused struct{ error }

func refusef(format string, args ...any) error { return refused{fmt.Errorf(format, args...)} }
