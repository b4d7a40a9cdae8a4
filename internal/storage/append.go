package storage

import (
	"errors"
	"fmt"
	"sync"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

// An Origin is the source of a batch.
type Origin int

const (
	FromClient      Origin = iota // validated by every rule
	FromCoordinator               // may be a control batch; is stored without validation
)

// AppendOptions are the options of a leader's append.
type AppendOptions struct {
	LeaderEpoch Epoch
	Origin      Origin
	// VerifyUnknownProducer requires an unknown producer to begin at sequence 0 (transaction version 2).
	VerifyUnknownProducer bool
	// NewEpochPerTransaction requires a marker to bump the producer's epoch (transaction version 2). Without an open
	// transaction, a marker of the same epoch is accepted as a retry.
	NewEpochPerTransaction bool
	// Verification permits a client's batch to open a transaction. If nil, no permission is needed.
	Verification *Verification
	// Schemas checks the schema ids of a client's records, unless it is nil.
	Schemas record.SchemaCheck
	// NeedsNoSchemas means that the caller has found Config.Subjects empty. A later change of it does not affect this batch.
	NeedsNoSchemas bool
	// OnlyAt, if above 0, is the offset at which the log must end. Otherwise the error is an *UnexpectedOffsetError.
	OnlyAt Offset
}

// AppendInfo says where a batch was appended.
type AppendInfo struct {
	BaseOffset, LastOffset Offset
	LogAppendTime          int64 // ms, of the original for a duplicate; -1 with CreateTime
	LogStart               Offset
	Duplicate              bool // nothing was written, and the offsets are the original's
}

// An UnexpectedOffsetError refuses batches whose offsets do not follow the log's end, or each other.
type UnexpectedOffsetError struct {
	Partition TopicPartition
	Offset    Offset // of a batch
	Want      Offset // the lowest acceptable offset
}

func (e *UnexpectedOffsetError) Error() string {
	return fmt.Sprintf("%s: a batch begins at offset %d, want %d or more", e.Partition, e.Offset, e.Want)
}

// reencodeBuffers are for batches that validation must encode again.
var reencodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Append writes one batch at the end of the log. It sets the base offset, the leader epoch and any LogAppendTime in
// place, and does not keep batch. The batch may be acknowledged once SafeEnd has passed it.
// Errors: *record.InvalidError, *SequenceError, *RecordListTooLargeError, *DiskFullError, *FailedError.
func (l *Log) Append(batch record.Batch, o AppendOptions) (AppendInfo, error) {
	cfg := l.config.Load()
	now := nowMs()
	appendTime, ahead, dated := int64(-1), int64(0), false
	if o.Origin == FromClient {
		if l.DiskFull() {
			return AppendInfo{}, &DiskFullError{l.partition, ErrDiskWatermark}
		}
		if o.Schemas == nil && !o.NeedsNoSchemas && cfg.Subjects != (SubjectStrategies{}) {
			return AppendInfo{}, fmt.Errorf("topic %s takes only records whose schema ids are checked", l.partition.Topic)
		}
		// Validation needs no state of the log, so it runs outside the lock, concurrently for all producers.
		buf := reencodeBuffers.Get().(*[]byte)
		defer reencodeBuffers.Put(buf)
		rules := cfg.rules(now, l.name)
		rules.Schemas = o.Schemas
		v, err := validateBatch(batch, rules, (*buf)[:0])
		if err != nil {
			l.futureTimestamps.noteRejected(err, batch, cfg, now)
			l.noteOversized(err, batch, cfg, now)
			return AppendInfo{}, err
		}
		if v.Rewritten && cap(v.Batch) <= logfile.PooledMax {
			*buf = v.Batch
		}
		batch = v.Batch
		if cfg.LogAppendTime {
			appendTime = now
		}
		ahead = batch.MaxTimestamp() - now
		dated = cfg.Exact() && dateByAppend(batch, cfg, now)
	} else if b, err := record.FirstBatch(batch); err != nil || len(b) != len(batch) || b.LastOffsetDelta() < 0 {
		return AppendInfo{}, &record.InvalidError{Fault: record.FaultInvalid, Message: "not exactly one complete batch"}
	}

	l.lock()
	a, err := l.append(batch, o, cfg)
	l.unlock()
	if err != nil {
		l.noteOversized(err, batch, cfg, now)
		return AppendInfo{}, err
	}
	if !a.Duplicate {
		a.LogAppendTime = appendTime
		if ahead > futureToleranceMs {
			l.noteFutureTimestamp(a, ahead, dated, cfg, now)
		}
	}
	l.journaling.commit()
	// A duplicate waits too: the fsync of the original may still be running.
	if err := l.flushIfDue(a.LastOffset + 1); err != nil {
		return AppendInfo{}, err
	}
	return a, nil
}

// append writes a validated batch. mu is held. The checks are in Kafka's order: epoch, size, roll, producer.
func (l *Log) append(b record.Batch, o AppendOptions, cfg *Config) (AppendInfo, error) {
	if err := l.usable(); err != nil {
		return AppendInfo{}, err
	}
	base := l.EndOffset()
	if o.OnlyAt > 0 && o.OnlyAt != base {
		return AppendInfo{}, &UnexpectedOffsetError{Partition: l.partition, Offset: o.OnlyAt, Want: base}
	}
	b.SetBaseOffset(base)
	b.SetLeaderEpoch(o.LeaderEpoch)
	last := b.LastOffset()
	if o.LeaderEpoch >= 0 && o.LeaderEpoch != l.epochs.latest() {
		l.epochs.assign(o.LeaderEpoch, base)
	}
	if len(b) > int(cfg.SegmentBytes) {
		return AppendInfo{}, &RecordListTooLargeError{l.partition, len(b), cfg.SegmentBytes}
	}
	if err := l.rollIfDue(base, int64(len(b)), b.MaxTimestamp(), last, cfg); err != nil {
		return AppendInfo{}, err
	}
	if b.HasProducer() {
		v, err := l.producers.Check(b, producer.Rules{
			FromClient: o.Origin == FromClient, Verification: o.Verification,
			VerifyUnknownProducer: o.VerifyUnknownProducer, NewEpochPerTransaction: o.NewEpochPerTransaction,
		})
		switch {
		case err != nil:
			return AppendInfo{}, &record.InvalidError{Fault: record.FaultInvalid, Message: err.Error()}
		case v.Fault != 0:
			return AppendInfo{}, &SequenceError{l.partition, v.Fault, v.Message}
		case v.Duplicate:
			return AppendInfo{
				BaseOffset: v.FirstOffset, LastOffset: v.LastOffset, LogAppendTime: v.Timestamp,
				LogStart: l.StartOffset(), Duplicate: true,
			}, nil
		}
	}
	pos := l.active.seg.size.Load()
	if err := l.write(b, pos); err != nil {
		return AppendInfo{}, err
	}
	l.active.index(batchfile.Location{Pos: pos, Size: int64(len(b)), First: base, Last: last}, b.MaxTimestamp(), cfg)
	if b.HasProducer() {
		if err := l.noteProducer(b, o.NewEpochPerTransaction); err != nil {
			return AppendInfo{}, err
		}
	}
	l.publish(last+1, pos+int64(len(b)))
	l.addToJournal(base, b)
	return AppendInfo{BaseOffset: base, LastOffset: last, LogAppendTime: -1, LogStart: l.StartOffset()}, nil
}

// openActive precedes any change of the active segment. mu is held.
func (l *Log) openActive() error { return l.diskError(l.active.open()) }

// write writes at pos, the end of the active segment. A failed write that cannot be undone fails the log (I6). mu is held.
func (l *Log) write(b []byte, pos int64) error {
	intact, err := l.active.write(b, pos)
	if !intact {
		return l.fail(err)
	}
	if err != nil {
		return l.diskError(err)
	}
	l.trust.noteZeros(b, pos)
	if l.journaling.wantsWriteback() || l.config.Load().EarlyWriteback {
		l.active.startWriteback(pos, pos+int64(len(b)))
	}
	return nil
}

// noteProducer applies a written batch to the producer state. A failed write of the .txnindex fails the log, because
// consumers would see aborted records. newEpochs is AppendOptions.NewEpochPerTransaction. mu is held.
func (l *Log) noteProducer(b record.Batch, newEpochs bool) error {
	if b.IsControl() {
		l.hasMarkers.Store(true)
	}
	a, aborted := l.producers.Apply(b, newEpochs)
	if !aborted {
		return nil
	}
	s := l.active.seg
	txns := s.txnList()
	if err := index.WriteTxn(l.dir, s.base, txns.Len(), a); err != nil && !vfs.Exhausted(err) {
		return l.fail(err)
	}
	// Without space or a descriptor the entry stays in memory, until saveTxnIndex writes it or recovery rebuilds it (I11).
	s.txnsUnsaved = true
	s.setTxnList(txns.With(a))
	l.anyAborted.Store(true)
	return nil
}

// publish makes the written batches visible to readers. mu is held.
func (l *Log) publish(end Offset, size int64) {
	l.producers.SetEndOffset(end)
	l.end.Store(int64(end))
	l.active.seg.size.Store(size)
}

// validateBatch is record.Validate, in which a panic refuses only the batch. A client chooses what the decompressors read.
func validateBatch(batch record.Batch, rules record.Rules, buf []byte) (v record.Validated, err error) {
	err = panics.Contain(func() (err error) {
		v, err = record.Validate(batch, rules, buf)
		return err
	})
	if bug, ok := errors.AsType[*panics.Error](err); ok {
		return v, &record.InvalidError{Fault: record.FaultInvalid, Message: fmt.Sprint("Reading the batch caused a panic: ", bug.Value)}
	}
	return v, err
}
