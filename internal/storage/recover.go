package storage

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// recoverSegment reads segment i whole, cuts it before the first invalid batch, rebuilds its indexes, and replays its
// batches into the epochs and producers. If the segment is unflushed and the cut loses offsets, the later segments are
// removed too. Cutting preallocated zeros or the remains of a truncation loses none.
func (op *loader) recoverSegment(segs []*Segment, i int, unflushed bool, why string) error {
	s := segs[i]
	if err := op.restoreProducersBefore(segs, i); err != nil {
		return err
	}
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	builder := newIndexBuilder(s, op.config.Load())
	defer builder.Close()
	var txns []index.AbortedTxn
	expect := s.base // the lowest acceptable offset
	size := s.size.Load()
	batches := 0
	limit, overlaps, tooFar := s.base+index.DeltaLimit, false, Offset(-1)
	if i+1 < len(segs) {
		limit = min(limit, segs[i+1].base)
	}
	valid, fault, err := batchfile.Walk(f, size, func(pos int64, e record.Entry) error {
		b := batchfile.Location{Pos: pos, Size: int64(len(e)), First: e.BaseOffset(), Last: e.LastOffset()}
		switch {
		case b.First < expect:
			return formatErrorf("offsets %d to %d come after %d", b.First, b.Last, expect-1)
		case b.First-expect >= index.DeltaLimit, op.metadata && b.First != expect:
			// No log has such a gap. The base offset lies outside the CRC, so its bytes were probably never written.
			return formatErrorf("offset %d follows %d", b.First, expect-1)
		case i == len(segs)-1 && pos+b.Size == size && op.skipsRecoveryPoint(expect, b):
			return formatErrorf("offset %d follows %d, but the log ended at %d", b.First, expect-1, op.recoveryPoint-1)
		case b.First > expect && nextBatchDeniesGap(f, size, expect, b):
			return formatErrorf("offset %d follows %d, but the next batch continues without that gap", b.First, expect-1)
		case b.Last >= limit && limit-s.base < index.DeltaLimit:
			// The log was truncated here and continued in the next segment, but a crash undid this file's truncation.
			overlaps = true
			return formatErrorf("offsets %d to %d reach into the next segment, which begins at %d",
				b.First, b.Last, limit)
		}
		if err := e.Check(); err != nil {
			return err
		}
		if b.Last >= limit {
			tooFar = b.First
			return formatErrorf("offset %d is too far from the segment's base", b.Last)
		}
		expect = b.Last + 1
		batches++
		if unflushed && b.Last >= op.recoveryPoint {
			op.trust.noteZeros(e, pos)
		}
		builder.Add(b.Pos, b.Size, b.Last, e.MaxTimestamp())
		// The entries for unflushed batches may be missing or outdated. Assigning drops all later entries, which is
		// right only here, where all later segments are read too. An epoch that falls would drop those of flushed batches as well, so
		// checkNewestEpochs decides which of the two is wrong.
		epoch, flushedEpoch := e.LeaderEpoch(), op.storedEpochs.At(min(b.First, op.recoveryPoint)-1)
		if unflushed && epoch >= max(flushedEpoch, 0) && (epoch != op.Epochs().At(b.First) || epoch != op.Epochs().At(b.Last)) {
			op.epochs.assign(epoch, b.First)
		}
		if e.Magic() < 2 {
			return nil
		}
		if a, aborted := op.producers.Apply(e.Batch(), false); aborted {
			txns = append(txns, a)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if tooFar > s.base {
		return op.split(s, f, valid, tooFar)
	}
	if flushedAndClosed := !unflushed && i+1 < len(segs); flushedAndClosed && valid < size && !overlaps && expect < limit {
		// No crash explains this. The batches after the fault stay, because another replica may lack them.
		op.noteDamage(s, logfile.Damaged, fmt.Errorf("corrupt at byte %d: %w", valid, fault))
		op.producers.Reset(s.base)
		return nil
	}
	x, largest := builder.Finish()
	s.setLargest(largest)
	op.event(EventScan, s.base, "%s: %d batches read, offsets end at %d (%s)", s.FileName(), batches, expect, why)
	follows := i+1 < len(segs) && (valid == size || overlaps || segs[i+1].base == expect)
	torn := valid < size
	if follows && unflushed && expect < limit && slices.Contains(op.rollMarks, rollMarkName(s.base, limit)) {
		torn, follows, fault = true, false, fmt.Errorf("unflushed offsets %d to %d were lost", expect, limit-1)
	}
	if torn {
		corrupt := &CorruptError{op.partition, s.FileName(), valid, expect - 1, fault}
		op.event(EventRecover, expect, "%v: %d bytes cut", corrupt, size-valid)
		cut := segmentCut{
			file: f, pos: valid, size: size, next: expect,
			follows:      follows,
			wasFsynced:   expect < op.recoveryPoint,
			namedFirst:   op.active.mark.CRCOf(expect) != 0,
			hasSyncedEnd: op.files.syncedEnd,
		}
		if err := op.trust.beforeCut(cut); err != nil {
			return err
		}
		if unflushed && !follows && i+1 < len(segs) {
			if err := op.removeAfter(segs, i); err != nil {
				return err
			}
			segs = segs[:i+1]
		}
		s.needsSync.Store(true)
		if err := cutDurably(f, valid); err != nil {
			return err
		}
		s.size.Store(valid)
	}
	if len(txns) > 0 || op.segmentHasTxns(i) {
		if unflushed && i == len(segs)-1 { // the active segment may do without its file for now (I11)
			if err := index.RewriteTxns(op.dir, s.base, txns); err != nil && !vfs.Exhausted(err) {
				return err
			}
			s.setAborted(txns)
			s.txnsUnsaved = true
		} else if err := s.replaceTxnIndex(txns); err != nil {
			return err
		}
		op.anyAborted.Store(true)
	}
	if i+1 < len(segs) {
		s.unloadAborted()
		// A later flush passes over a segment below the recovery point.
		if err := x.Finish(!unflushed); err != nil && !vfs.Exhausted(err) {
			return err
		}
	}
	s.idx.Store(x)
	op.producers.SetEndOffset(expect)
	if err := op.producers.TakeSnapshot(false); err != nil {
		return err
	}
	if i == len(segs)-1 {
		op.end, op.endKnown = expect, true
	}
	return nil
}

// skipsRecoveryPoint reports whether the base offset of the log's last batch must be wrong: a batch ended at the recovery point, and
// none does now. No CRC covers that field. After a crash, a compacted follower's recovery point may lie in a gap, where it truncated.
func (op *loader) skipsRecoveryPoint(expect Offset, last batchfile.Location) bool {
	exact := op.clean || !op.config.Load().Compact
	return exact && last.First > expect && expect < op.recoveryPoint && op.recoveryPoint <= last.Last
}

// nextBatchDeniesGap reports whether the batch after b begins where it would if b began at expect. Then b has the wrong base offset,
// and not the next one. A batch that cannot be read denies nothing: the caller reads it next, and gets the error.
func nextBatchDeniesGap(f vfs.File, size int64, expect Offset, b batchfile.Location) bool {
	next := batchfile.ScanHeaders(f, b.Pos+b.Size, size, record.HeaderSize)
	defer next.Close()
	return next.Next() && next.First == expect+(b.Last-b.First)+1
}

func formatErrorf(format string, args ...any) error {
	return &record.FormatError{Reason: fmt.Sprintf(format, args...)}
}

// errSplit means that a segment was split in two, and that the directory must be listed again.
var errSplit = errors.New("a segment was split")

// split moves the bytes from pos on to a new segment at base, because their offsets do not fit the index. A crash in
// between leaves them in both files, and the next start truncates the first file where the second begins.
func (op *loader) split(s *Segment, f vfs.File, pos int64, base Offset) error {
	op.event(EventRecover, base, "%s is split at byte %d: offset %d is too far from its base", s.FileName(), pos, base)
	half := logfile.Name(base, logfile.LogSuffix) + logfile.CleanedSuffix
	out, err := op.dir.Create(half)
	if err != nil {
		return err
	}
	if err = logfile.Copy(out, 0, f, pos, s.size.Load()-pos); err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	if err := op.dir.FS.Rename(op.dir.Path(half), op.dir.Path(logfile.Name(base, logfile.LogSuffix))); err != nil {
		return err
	}
	if err := op.dir.Sync(); err != nil {
		return err
	}
	if err := cutDurably(f, pos); err != nil {
		return err
	}
	return errSplit
}

func (op *loader) segmentHasTxns(i int) bool {
	return i < len(op.files.segments) && op.files.segments[i].txnIndex
}

// restoreProducersBefore rebuilds the producer state at the base offset of segment i. If the roll to it was not fsynced, the snapshot
// may have survived without its window. Both are then written again from the previous segment.
func (op *loader) restoreProducersBefore(segs []*Segment, i int) error {
	ps, base := op.producers, segs[i].base
	if i == 0 || ps.EndOffset() == base || !op.hasRollMark(segs[i-1].base) {
		return op.restoreProducers(segs, base, op.logStart)
	}
	previous := segs[i-1]
	if previous.Damaged() || (previous.base > 0 && !slices.Contains(ps.Snapshots(), previous.base)) {
		return op.restoreProducers(segs, base, op.logStart)
	}
	if err := op.restoreProducers(segs, previous.base, 0); err != nil {
		return err
	}
	if err := op.replayProducers(segs, base); err != nil {
		return err
	}
	return ps.TakeSnapshot(false)
}

// restoreProducers rebuilds the producer state at offset end from the newest snapshot and the batches after it.
func (op *loader) restoreProducers(segs []*Segment, end, start Offset) error {
	ps := op.producers
	if ps.EndOffset() == end {
		return nil
	}
	notes, err := ps.LoadSnapshot(start, end, op.expiryCutoff())
	for _, note := range notes {
		op.event(EventRecover, end, "%s", note)
	}
	if err != nil {
		return err
	}
	return op.replayProducers(segs, end)
}

// replayProducers applies the batches between the producer state's end offset and end. On the way it writes the
// snapshots of the last two segments.
func (l *Log) replayProducers(segs []*Segment, end Offset) error {
	ps := l.producers
	for i, s := range segs {
		if i+1 < len(segs) && segs[i+1].base <= ps.EndOffset() || s.base >= end {
			continue
		}
		if s.base > ps.EndOffset() {
			ps.SetEndOffset(s.base)
		}
		if i >= len(segs)-2 && s.base == ps.EndOffset() {
			if err := ps.TakeSnapshot(false); err != nil {
				return err
			}
		}
		if err := l.replaySegment(s, end); err != nil {
			return err
		}
	}
	ps.SetEndOffset(max(ps.EndOffset(), end))
	return nil
}

// replaySegment is replayProducers for one segment.
func (l *Log) replaySegment(s *Segment, end Offset) error {
	ps := l.producers
	if s.Damaged() {
		l.noteDamage(s, logfile.Skipped, nil)
	}
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	from := int64(0)
	if ps.EndOffset() > s.base {
		b, ok, err := s.locate(f, ps.EndOffset(), s.size.Load())
		if err != nil || !ok {
			return err
		}
		from = b.Pos
	}
	scan := batchfile.ScanHeaders(f, from, s.size.Load(), logfile.ScanChunk)
	defer scan.Close()
	for scan.Next() {
		if scan.First >= end {
			break
		}
		h := scan.Header
		if h.Magic() == 2 && h.Batch().HasProducer() {
			b := h.Batch()
			if b.IsControl() {
				e, buf, err := batchfile.ReadEntry(f, scan.Location)
				if err != nil {
					return err
				}
				ps.Apply(e.Batch(), false)
				logfile.PutBuffer(buf)
			} else {
				ps.Apply(b, false)
			}
		}
		ps.SetEndOffset(scan.Last + 1)
	}
	if scan.Fault != nil && !l.metadata {
		l.noteDamage(s, logfile.Skipped, fmt.Errorf("corrupt at byte %d: %w", scan.NextPos, scan.Fault))
	}
	return scan.Err
}

// cutDurably shortens a .log file. Without the fsync, a power cut could bring the old batches back among
// the new ones that take their place, and replicas would differ.
func cutDurably(f vfs.File, size int64) error {
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// WalkBatches calls each with the batches of a file, up to the first torn or corrupt one, which damage describes. A
// batch is valid during the call. err is an error of the disk or of each.
func WalkBatches(fsys vfs.FS, name string, each func(record.Batch) error) (damage, err error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	var refused error
	_, damage, err = batchfile.Walk(f, size, func(_ int64, e record.Entry) error {
		b, err := record.FirstBatch(e)
		if err == nil {
			err = e.Check()
		}
		if err == nil {
			refused = each(b)
		}
		if err = cmp.Or(err, refused); err != nil {
			return &record.FormatError{Reason: err.Error()}
		}
		return nil
	})
	return damage, cmp.Or(err, refused)
}
