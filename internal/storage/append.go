package storage

import (
	"errors"
	"fmt"
	"sync"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

// An Origin is who made a batch.
type Origin int

const (
	FromClient      Origin = iota // validated by every rule
	FromCoordinator               // control batches allowed; times and bytes kept
)

// AppendOptions go with an append of the leader.
type AppendOptions struct {
	LeaderEpoch Epoch
	Origin      Origin
	// VerifyUnknownProducer: a producer that this log does not know must begin at sequence 0 (transactions v2).
	VerifyUnknownProducer bool
	// NewEpochPerTransaction: a marker's epoch must be newer than its producer's, unless no transaction is open: then it is a
	// marker come twice (transactions v2).
	NewEpochPerTransaction bool
	// Verification is what a client's transactional batch needs to open a transaction; nil: nothing is needed.
	Verification *Verification
}

// AppendInfo says where a batch was appended.
type AppendInfo struct {
	BaseOffset, LastOffset Offset
	LogAppendTime          int64 // ms; -1 unless the topic's times are the broker's; for a duplicate, the first one's
	LogStart               Offset
	Duplicate              bool // nothing was written: the offsets are those of the first time
}

// An UnexpectedOffsetError refuses a follower's batches: their offsets do not follow the log's end, or each other.
type UnexpectedOffsetError struct {
	Partition TopicPartition
	Offset    Offset // of a batch
	Want      Offset // the least that it could have been
}

func (e *UnexpectedOffsetError) Error() string {
	return fmt.Sprintf("%s: a batch begins at offset %d, want %d or more", e.Partition, e.Offset, e.Want)
}

// scratch holds what validation needs to encode a batch again.
var scratch = sync.Pool{New: func() any { return new([]byte) }}

// Append writes one batch at the end, with its base offset, epoch and, by the topic's rules, times stamped in. batch is changed in place
// and not kept. Errors: *record.InvalidError, *SequenceError, *RecordListTooLargeError, *DiskFullError, *FailedError.
// When flush.messages demands it, it returns only after an fsync that covers the batch (concurrent appends share one).
func (l *Log) Append(batch record.Batch, o AppendOptions) (AppendInfo, error) {
	cfg := l.config.Load()
	now := nowMs()
	appendTime := int64(-1)
	if o.Origin == FromClient {
		if l.diskFull() {
			return AppendInfo{}, &DiskFullError{l.partition, ErrDiskWatermark}
		}
		// Neither offsets nor the log's state matter here, so producers of one partition are validated side by side.
		buf := scratch.Get().(*[]byte)
		defer scratch.Put(buf)
		v, err := record.Validate(batch, cfg.rules(now, l.name), (*buf)[:0])
		if err != nil {
			l.future.refused(err, batch, cfg, now)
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
	} else if b, err := record.FirstBatch(batch); err != nil || len(b) != len(batch) || b.LastOffsetDelta() < 0 {
		return AppendInfo{}, &record.InvalidError{Fault: record.FaultInvalid, Message: "not exactly one complete batch"}
	}

	l.mu.Lock()
	a, err := l.append(batch, o, cfg)
	l.unlock()
	if err != nil {
		l.noteOversized(err, batch, cfg, now)
		return AppendInfo{}, err
	}
	if !a.Duplicate {
		a.LogAppendTime = appendTime
		if ahead := batch.MaxTimestamp() - now; ahead > futureTolerance && o.Origin == FromClient {
			l.noteFuture(a, ahead, cfg, now)
		}
	}
	// A duplicate waits too: the fsync of the original may still be running.
	if err := l.flushIfDue(cfg, a.LastOffset+1); err != nil {
		return AppendInfo{}, err
	}
	return a, nil
}

// append is Append of a sound batch. mu is held. The order is Kafka's: epoch, size, roll, producer.
func (l *Log) append(b record.Batch, o AppendOptions, cfg *Config) (AppendInfo, error) {
	if err := l.usable(); err != nil {
		return AppendInfo{}, err
	}
	base := l.EndOffset()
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
			return AppendInfo{BaseOffset: v.FirstOffset, LastOffset: v.LastOffset, LogAppendTime: v.Timestamp, LogStart: l.StartOffset(), Duplicate: true}, nil
		}
	}
	pos := l.active.seg.size.Load()
	if err := l.write(b, pos); err != nil {
		return AppendInfo{}, err
	}
	l.index(batchfile.Location{Pos: pos, Size: int64(len(b)), First: base, Last: last}, b.MaxTimestamp(), cfg)
	if b.HasProducer() {
		if err := l.noteProducer(b, o.NewEpochPerTransaction); err != nil {
			return AppendInfo{}, err
		}
	}
	l.publish(last+1, pos+int64(len(b)))
	return AppendInfo{BaseOffset: base, LastOffset: last, LogAppendTime: -1, LogStart: l.StartOffset()}, nil
}

// rollIfDue begins a new segment if the rules demand it of a set of n bytes that begins at first. mu is held.
func (l *Log) rollIfDue(first Offset, n, maxTime int64, last Offset, cfg *Config) error {
	cause, err := l.rollCause(n, maxTime, last, cfg)
	if err != nil {
		return l.diskError(err)
	}
	if cause == "" {
		return nil
	}
	return l.roll(first, cause)
}

// write puts bytes at pos, the end of the active segment. When that fails, what was written is taken back; when that fails too,
// the log is failed (I6). mu is held.
func (l *Log) write(b []byte, pos int64) error {
	n, err := l.active.file.WriteAt(b, pos)
	if err == nil && n == len(b) {
		return nil
	}
	if vfs.NoDescriptor(err) { // the file cache could not reopen the file
		return l.diskError(err)
	}
	if err == nil {
		err = fmt.Errorf("%s: %d of %d bytes were written", l.active.seg.name(logfile.LogSuffix), n, len(b))
	}
	cut := vfs.File.Truncate
	if first, err := record.EntrySize(b); err == nil && int64(n) >= first { // a follower wrote whole batches
		cut = cutDurably
	}
	if undo := cut(l.active.file, pos); undo != nil {
		return l.fail(errors.Join(err, undo))
	}
	return l.diskError(err)
}

// index notes a batch that was written: its timestamp, its place, and index entries if they are due. mu is held.
func (l *Log) index(b batchfile.Location, maxTime int64, cfg *Config) {
	a := &l.active
	a.seg.observe(maxTime, b.Last)
	if b.Pos == 0 {
		a.firstTime, a.hasFirstTime = maxTime, true
	}
	if a.sinceIndex > int64(cfg.IndexInterval) && !a.indexes.OffsetsFull() {
		largest, _ := a.seg.largestSoFar()
		a.indexes.Append(b.Last, b.Pos, largest)
		a.sinceIndex = 0
	}
	a.sinceIndex += b.Size
	base := int64(a.seg.base)
	a.seg.ring.Load().add(int64(b.First)-base, int64(b.Last)-base, b.Pos, b.Size)
}

// noteProducer changes the producers' state for a batch that was written. A .txnindex that cannot be written fails the log:
// readers would be shown what was aborted. newEpochs is AppendOptions.NewEpochPerTransaction. mu is held.
func (l *Log) noteProducer(b record.Batch, newEpochs bool) error {
	a, aborted := l.producers.Apply(b, newEpochs)
	if !aborted {
		return nil
	}
	s := l.active.seg
	txns := s.AbortedTxns()
	if err := index.WriteTxn(l.at, s.base, len(txns), a); err != nil && !vfs.Exhausted(err) {
		return l.fail(err)
	}
	// Without space or a descriptor the entry stays in memory, until saveTxnIndex writes it or recovery rebuilds it (I11).
	s.txnsUnsaved = true
	s.setAborted(append(txns, a))
	l.anyAborted.Store(true)
	return nil
}

// publish shows readers what was written. mu is held.
func (l *Log) publish(end Offset, size int64) {
	l.producers.SetEndOffset(end)
	l.end.Store(int64(end))
	l.active.seg.size.Store(size)
}
