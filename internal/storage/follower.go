package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
)

// AppendAsFollower writes the leader's batches unchanged, except for what Config.Filter removes. Their offsets must rise from the
// log end offset on; gaps are allowed.
// An empty log restarts at a first batch that spans its end. A partial last batch is ignored; if no batch is
// whole, nothing is written and LastOffset is BaseOffset-1. A set larger than segment.bytes is split over several
// segments, so a prefix of it may have been appended when a disk error is returned.
// If the log is durable, the caller must call MakeDurable. One fsync covers all logs that it has appended to by then.
//
// Errors: *CorruptError, *UnexpectedOffsetError, *DiskFullError, *FailedError.
func (l *Log) AppendAsFollower(batches []byte) (AppendInfo, error) {
	cfg := l.config.Load()
	sets, err := l.splitSets(cfg.Filtered(l.partition.Partition, batches), cfg)
	if err != nil {
		return AppendInfo{}, err
	}
	if len(sets) == 0 {
		end := l.EndOffset()
		return AppendInfo{BaseOffset: end, LastOffset: end - 1, LogAppendTime: -1, LogStart: l.StartOffset()}, l.Err()
	}
	if l.DiskFull() && !l.mayPassWatermark(len(batches)) {
		return AppendInfo{}, &DiskFullError{l.partition, ErrDiskWatermark}
	}
	if err := l.dropDiverged(sets[0]); err != nil {
		return AppendInfo{}, err
	}
	l.lock()
	if l.config.Load().FilterFingerprint() != cfg.FilterFingerprint() { // its scan of the log may be over already; keeps I24
		l.unlock()
		return l.AppendAsFollower(batches)
	}
	for i := 0; i < len(sets) && err == nil; i++ {
		from := l.EndOffset()
		if err = l.appendSet(sets[i], cfg); err == nil {
			l.addToJournal(min(from, sets[i].first), sets[i].bytes)
		}
	}
	end := l.EndOffset()
	l.unlock()
	if err = cmp.Or(err, l.flushIfDue(end)); err != nil { // the next fetch acknowledges a prefix too
		return AppendInfo{}, err
	}
	return AppendInfo{BaseOffset: sets[0].first, LastOffset: end - 1, LogAppendTime: -1, LogStart: l.StartOffset()}, nil
}

// mayPassWatermark reports whether an append has the state of the cluster, of its coordinators or of its mirror. Those logs grow slowly,
// and consumers need them to keep reading, and a mirror to lower its retention. A replica that catches up would fill the disk at once.
func (l *Log) mayPassWatermark(bytes int) bool {
	const backlogBytes = 512 << 10 // half of a full fetch
	switch l.partition.Topic {
	case kmeta.OffsetsLog.String(), kmeta.TransactionsLog.String(), kmeta.SharesLog.String(), private.MirrorTopic:
		return bytes < backlogBytes
	}
	return l.metadata
}

// A batchSet is consecutive batches that fit one segment, or one larger batch.
type batchSet struct {
	bytes                  []byte
	first, last, firstLast Offset // firstLast is the first batch's last offset
	maxTime                int64
	legacy                 bool // the first is of magic 0 or 1, whose first offset is not known
	hasEmpty               bool // one has no records
}

// splitSets checks the checksums and offsets of a leader's batches, and groups the whole ones.
func (l *Log) splitSets(batches []byte, cfg *Config) (sets []batchSet, _ error) {
	last := Offset(-1)
	for pos := 0; pos < len(batches); {
		e, err := record.FirstEntry(batches[pos:])
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err == nil {
			err = e.Check()
		}
		if err != nil {
			return nil, &CorruptError{l.partition, "batches from the leader", int64(pos), last, err}
		}
		if e.BaseOffset() <= last || e.LastOffset() < e.BaseOffset() {
			return nil, &UnexpectedOffsetError{l.partition, e.BaseOffset(), last + 1}
		}
		last = e.LastOffset()
		n := len(sets) - 1
		if n < 0 || len(sets[n].bytes)+len(e) > int(cfg.SegmentBytes) || last-sets[n].first >= index.DeltaLimit {
			sets = append(sets, batchSet{
				bytes: batches[pos:pos], first: e.BaseOffset(), firstLast: last, maxTime: -1, legacy: e.Magic() < 2,
			})
		}
		set := &sets[len(sets)-1]
		set.bytes, set.last, set.maxTime = set.bytes[:len(set.bytes)+len(e)], last, max(set.maxTime, e.MaxTimestamp())
		set.hasEmpty = set.hasEmpty || isEmptyBatch(e)
		pos += len(e)
	}
	return sets, nil
}

// appendSet writes one checked set. mu is held.
func (l *Log) appendSet(set batchSet, cfg *Config) error {
	batches := set.bytes
	if err := l.usable(); err != nil {
		return err
	}
	if end := l.EndOffset(); set.first < end {
		return &UnexpectedOffsetError{l.partition, set.first, end}
	}
	rollAt := set.first
	if set.legacy {
		rollAt = max(l.EndOffset(), set.last-index.DeltaLimit+1)
	}
	if err := l.rollIfDue(rollAt, int64(len(batches)), set.maxTime, set.last, cfg); err != nil {
		return err
	}
	if set.hasEmpty && !l.filter.marked() {
		if err := l.holdingAppends(l.filter.markEmptyBatches); err != nil {
			return l.diskError(err)
		}
	}
	pos := l.active.seg.size.Load()
	if err := l.writeWithHeadroom(batches, pos); err != nil {
		return err
	}
	err := eachEntry(batches, func(at int64, e record.Entry) error {
		if epoch := e.LeaderEpoch(); epoch >= 0 && epoch != l.epochs.latest() {
			l.epochs.assign(epoch, e.BaseOffset())
		}
		b := batchfile.Location{Pos: pos + at, Size: int64(len(e)), First: e.BaseOffset(), Last: e.LastOffset()}
		l.active.index(b, e.MaxTimestamp(), cfg)
		if isEmptyBatch(e) {
			l.active.seg.emptyBelow.Store(b.Pos + b.Size)
		}
		if e.Magic() < 2 || !e.Batch().HasProducer() {
			return nil
		}
		return l.noteProducer(e.Batch(), false)
	})
	if err != nil {
		return err
	}
	l.publish(set.last+1, pos+int64(len(batches)))
	return nil
}

// eachEntry calls each with every batch of a checked set.
func eachEntry(batches []byte, each func(pos int64, e record.Entry) error) error {
	for pos := int64(0); pos < int64(len(batches)); {
		e, err := record.FirstEntry(batches[pos:])
		if err == nil {
			err = each(pos, e)
		}
		if err != nil {
			return err
		}
		pos += int64(len(e))
	}
	return nil
}

// dropDiverged empties the files of a log without records, unless the set continues their deleted batches. No leader has compared those,
// and a recovery would read them again. No lock is held.
func (l *Log) dropDiverged(set batchSet) error {
	if l.StartOffset() < l.EndOffset() {
		return nil
	}
	l.lock() // an append that continues the log must not wait for filesMu
	cause, err := l.divergence(set)
	l.unlock()
	if cause == "" {
		return err
	}
	defer l.lockAndStop(forTruncation)()
	if cause, err = l.divergence(set); cause == "" {
		return err
	}
	return l.restartAt(min(set.first, l.EndOffset()), cause)
}

// divergence returns why dropDiverged must empty the files, or "". mu is held.
func (l *Log) divergence(set batchSet) (cause string, _ error) {
	end := l.EndOffset()
	if err := l.usable(); err != nil || l.StartOffset() < end || set.firstLast < end {
		return "", err
	}
	if set.first < end {
		return fmt.Sprintf("the leader's first batch, %d to %d, spans the start of a log without records", set.first, set.firstLast), nil
	}
	last, err := l.lastBatchEpoch()
	if next := record.Entry(set.bytes).LeaderEpoch(); err == nil && 0 <= next && next < last {
		return fmt.Sprintf("its deleted records have leader epoch %d, and the leader's first batch has %d", last, next), nil
	}
	return "", l.diskError(err)
}

// lastBatchEpoch reads the leader epoch of the last batch in the files, even a deleted one. It is -1 if there is none. mu is held.
func (l *Log) lastBatchEpoch() (Epoch, error) {
	segs, last := l.list(), l.EndOffset()-1
	if last < segs[0].base {
		return -1, nil
	}
	s := segs[SegmentAt(segs, last)]
	f, err := s.Acquire()
	if err != nil {
		return -1, err
	}
	defer s.Release()
	b, found, err := s.locate(f, last, s.Size())
	if errors.As(err, new(*CorruptError)) { // it must not stop the appends
		return -1, nil
	}
	if err != nil || !found {
		return -1, err
	}
	scan := batchfile.ScanHeaders(f, b.Pos, s.Size(), batchfile.LocateChunk)
	defer scan.Close()
	if !scan.Next() {
		return -1, scan.Err
	}
	return scan.Header.LeaderEpoch(), nil
}
