package repartition

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/eraseclient"
)

const (
	// progressPrefix followed by the target's name is both the name of the progress topic and the transactional id.
	progressPrefix = eraseclient.ProgressPrefix
	progressFormat = 1

	statePartition, originPartition, progressPartitions = 0, 1, 2

	// batchBytesMax is the largest record that is copied. It leaves room within the default socket.request.max.bytes.
	batchBytesMax = 96 << 20
	abortTimeout  = 5 * time.Second
)

var errFenced = errors.New("another run has taken over")

// A state is the sum of the progress topic's entries. An entry is a state in JSON with only the fields and map keys that change.
type state struct {
	Format int    `json:"format"`
	Run    string `json:"run"`

	Source           string `json:"source,omitempty"`
	SourceID         []byte `json:"source_id,omitempty"`
	SourcePartitions int    `json:"source_partitions,omitempty"`
	Partitions       int    `json:"partitions,omitempty"`
	TargetID         []byte `json:"target_id,omitempty"` // nil until the target is known to exist
	Partitioner      string `json:"partitioner,omitempty"`
	MergeByTime      bool   `json:"merge_by_time,omitempty"`

	Positions map[int]int64 `json:"positions,omitempty"` // in the source, of the first offset that is not copied
	Marks     map[int]mark  `json:"marks,omitempty"`     // in the source, of the last batch before the position
	Ends      map[int]int64 `json:"ends,omitempty"`      // in the target, after the last copied record
	Bytes     map[int]int64 `json:"bytes,omitempty"`     // in the target, without compression
	counts
	// GapsChecked is what Gaps was when the target was last found to have no deleted key.
	GapsChecked int64 `json:"gaps_checked,omitempty"`
	// ErasuresChecked is what the source's erasedkeys.StampConfig was then.
	ErasuresChecked string `json:"erasures_checked,omitempty"`

	Finished bool              `json:"finished,omitempty"` // the groups have their offsets
	Configs  map[string]string `json:"configs,omitempty"`  // that the target gets then
	Released bool              `json:"released,omitempty"` // the target has those configs
}

type counts struct {
	Copied    int64 `json:"copied,omitempty"`
	Aborted   int64 `json:"aborted,omitempty"`   // records of failed runs that lie before Ends
	Misplaced int64 `json:"misplaced,omitempty"` // records that were not where the partitioner puts them
	Backward  int64 `json:"backward,omitempty"`  // records that were older than one copied before
	Gaps      int64 `json:"gaps,omitempty"`      // transactions that passed offsets of the source without a record
	OldestMs  int64 `json:"oldest_ms,omitempty"`
	NewestMs  int64 `json:"newest_ms,omitempty"`
}

func (s *state) apply(entry []byte) error {
	s.Format = 0
	if err := json.Unmarshal(entry, s); err != nil || s.Format < 1 {
		return errors.New("it has records that quire topic repartition did not write: choose another name for the target")
	} else if s.Format > progressFormat {
		return errors.New("a newer release wrote it: upgrade quire")
	}
	return nil
}

// An origin says where a copied record came from, and where it is.
type origin struct {
	source, target             int // partitions
	sourceOffset, targetOffset int64
}

// encodeOrigins writes four varints for each record. An offset is the difference from the last one of its partition.
func encodeOrigins(origins []origin, sources, targets int) (b []byte) {
	lastSource, lastTarget := make([]int64, sources), make([]int64, targets)
	for _, o := range origins {
		for _, n := range [...]int64{int64(o.source), o.sourceOffset - lastSource[o.source], int64(o.target), o.targetOffset - lastTarget[o.target]} {
			b = binary.AppendUvarint(b, uint64(n))
		}
		lastSource[o.source], lastTarget[o.target] = o.sourceOffset, o.targetOffset
	}
	return b
}

func decodeOrigins(b []byte, sources, targets int) (origins []origin, _ error) {
	lastSource, lastTarget := make([]int64, sources), make([]int64, targets)
	for len(b) > 0 {
		var n [4]uint64
		for i := range n {
			var size int
			if n[i], size = binary.Uvarint(b); size <= 0 {
				return nil, errors.New("an origin is cut short")
			}
			b = b[size:]
		}
		if n[0] >= uint64(sources) || n[2] >= uint64(targets) {
			return nil, errors.New("an origin names a partition that does not exist")
		}
		lastSource[n[0]] += int64(n[1])
		lastTarget[n[2]] += int64(n[3])
		origins = append(origins, origin{int(n[0]), int(n[2]), lastSource[n[0]], lastTarget[n[2]]})
	}
	return origins, nil
}

// eachOrigin visits the origins of all copied records, in the order of their copying.
func (j *job) eachOrigin(ctx context.Context, visit func(origin) error) error {
	ends, err := j.offsets(ctx, j.progressTopic, client.LastStable)
	if err != nil {
		return err
	}
	var seen int64
	err = j.scan(ctx, span{topic: j.progressTopic, partition: originPartition, to: ends[originPartition]}, func(r *kgo.Record) error {
		origins, err := decodeOrigins(r.Value, j.state.SourcePartitions, j.state.Partitions)
		if err != nil {
			return j.hopeless("topic %s is damaged at offset %d: %v", j.progressTopic.name, r.Offset, err)
		}
		origins = origins[:min(int64(len(origins)), j.state.Copied-seen)] // a dry run may see more than it has read of the state
		seen += int64(len(origins))
		for _, o := range origins {
			if err := visit(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && seen != j.state.Copied {
		err = fmt.Errorf("topic %s has the origins of %d records instead of %d: run the command again", j.progressTopic.name, seen,
			j.state.Copied)
	}
	return err
}

// readProgress applies the committed entries before an offset, or with -1 all that can be read.
func (j *job) readProgress(ctx context.Context, to int64) error {
	if len(j.progressTopic.leaders) != progressPartitions {
		return fmt.Errorf("topic %s exists, and quire topic repartition did not create it: choose another name for the target",
			j.progressTopic.name)
	}
	if to < 0 {
		ends, err := j.offsets(ctx, j.progressTopic, client.LastStable)
		if err != nil {
			return err
		}
		to = ends[statePartition]
	}
	err := j.scan(ctx, span{topic: j.progressTopic, partition: statePartition, from: j.progressRead, to: to}, func(r *kgo.Record) error {
		if err := j.state.apply(r.Value); err != nil {
			return fmt.Errorf("topic %s: %w", j.progressTopic.name, err)
		}
		return nil
	})
	j.progressRead = max(j.progressRead, to)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return j.hopeless("records of topic %s were deleted", j.progressTopic.name)
	}
	return err
}

// readUnfenced reads the state without fencing earlier runs. A run that will never call takeOver must see all that they have committed.
func (j *job) readUnfenced(ctx context.Context) error {
	if err := j.readProgress(ctx, -1); err != nil {
		return err
	}
	if !j.DryRun && !j.nothingToWrite() {
		return nil
	}
	if err := j.awaitMarkers(ctx); err != nil {
		return err
	}
	return j.readProgress(ctx, -1)
}

// awaitMarkers waits until the entries that are written can be read, because a commit returns before its markers are written.
// A transaction that stays open, such as that of a run which crashed, only causes a short delay.
func (j *job) awaitMarkers(ctx context.Context) error {
	written, err := j.offsets(ctx, j.progressTopic, client.HighWatermark)
	if err != nil {
		return err
	}
	client.Retry{Until: time.Now().Add(min(metadataLag, j.patience))}.Poll(ctx, func() bool {
		var stable []int64
		stable, err = j.offsets(ctx, j.progressTopic, client.LastStable)
		return err != nil || slices.EqualFunc(stable, written, func(stable, written int64) bool { return stable >= written })
	})
	return err
}

// takeOver fences earlier runs, which aborts their open transaction, and reads all that they committed. keeps I2
func (j *job) takeOver(ctx context.Context, codec kgo.CompressionCodec) (err error) {
	j.producer, err = kgo.NewClient(append(j.connection[:len(j.connection):len(j.connection)],
		kgo.TransactionalID(j.progressTopic.name), kgo.TransactionTimeout(client.TransactionTimeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(), kgo.MaxBufferedRecords(2*recordsPerTransaction),
		kgo.ProducerBatchMaxBytes(batchBytesMax), kgo.ProducerBatchCompression(codec), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return err
	}
	err = j.retry(ctx, "starting the transactions of "+j.progressTopic.name, func(ctx context.Context) error {
		_, _, err := j.producer.ProducerID(ctx)
		return err
	})
	if err != nil {
		return err
	}
	j.run = rand.Text()
	first, err := j.transact(&state{}, nil)
	if err != nil {
		return err
	}
	return j.readProgress(ctx, first.Offset+1)
}

// checkOwner lets a run that has nothing to write notice that it is fenced.
func (j *job) checkOwner(ctx context.Context) error {
	if err := j.readProgress(ctx, -1); err != nil || j.state.Run == j.run {
		return err
	}
	return errFenced
}

// commit writes an entry in one transaction with what write, which may be nil, produces. write may still change the entry. keeps I1
func (j *job) commit(entry *state, write func(context.Context) error) error {
	r, err := j.transact(entry, write)
	if err != nil {
		return err
	}
	j.progressRead = r.Offset + 1
	return j.state.apply(r.Value)
}

// transact is not interrupted, because an aborted transaction leaves records that some consumers see. The job must end if it fails.
func (j *job) transact(entry *state, write func(context.Context) error) (*kgo.Record, error) {
	ctx, cancel := context.WithTimeout(j.writes, j.patience)
	defer cancel()
	entry.Format, entry.Run = progressFormat, j.run
	r := &kgo.Record{Topic: j.progressTopic.name, Partition: statePartition}
	err := j.producer.BeginTransaction()
	if err == nil && write != nil {
		err = write(ctx)
	}
	if err == nil {
		r.Value, err = json.Marshal(entry)
	}
	if err == nil {
		j.produce(ctx, r)
		err = j.flush(ctx)
	}
	if err == nil {
		err = j.producer.EndTransaction(ctx, kgo.TryCommit)
	}
	if err == nil {
		return r, nil
	}
	ctx, cancel = context.WithTimeout(j.writes, abortTimeout)
	defer cancel()
	if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.InvalidTxnState) {
		return nil, fmt.Errorf("%w, or the transaction timed out", errFenced)
	} else if j.producer.AbortBufferedRecords(ctx) != nil || j.producer.EndTransaction(ctx, kgo.TryAbort) != nil {
		return nil, fmt.Errorf("%w\nThe next run ends the open transaction, and continues", err)
	}
	return nil, err
}

// produce buffers a record. After flush it has its offset.
func (j *job) produce(ctx context.Context, r *kgo.Record) {
	j.produced.Add(1)
	j.producer.Produce(ctx, r, func(r *kgo.Record, err error) {
		if err != nil {
			j.refusal.CompareAndSwap(nil, new(fmt.Errorf("writing to %s-%d: %w", r.Topic, r.Partition, err)))
		}
		j.produced.Done()
	})
}

func (j *job) flush(ctx context.Context) error {
	if err := j.producer.Flush(ctx); err != nil {
		return fmt.Errorf("the brokers did not take the records in time: %w", err)
	}
	j.produced.Wait()
	if j.refusal.Load() != nil {
		return *j.refusal.Load()
	}
	return nil
}
