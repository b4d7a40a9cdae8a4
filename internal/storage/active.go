package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// createSegment creates the files of an empty segment, and replaces any files of the same names.
func (l *Log) createSegment(base Offset, cfg *Config) (activeSegment, error) {
	s := newSegment(&l.shared, base, 0)
	s.largestKnown = true
	f, err := l.dir.Create(s.FileName())
	if err != nil {
		return activeSegment{}, err
	}
	s.file.Adopt(f)
	s.ring.Store(new(tailRing))
	var x *index.Set
	if cfg.Preallocate {
		err = f.Truncate(int64(cfg.SegmentBytes))
	}
	if err == nil {
		x, err = index.Create(l.dir, base, cfg.IndexBytesMax)
	}
	if err == nil {
		err = index.RewriteTxns(l.dir, base, nil)
	}
	if err != nil {
		return activeSegment{}, l.undoCreate(s, err)
	}
	s.idx.Store(x)
	return activeSegment{seg: s, file: f, indexes: x}, nil
}

// undoCreate removes a new segment that could not be used because of cause. If its file stayed, the next recovery would cut
// the log at its base offset, so a failed removal fails the log. mu is held.
func (l *Log) undoCreate(s *Segment, cause error) error {
	s.retire()
	s.Release()
	l.active.nameSynced, l.renamesUnsynced = false, true // the next flush makes the removal durable
	for _, suffix := range logfile.SegmentSuffixes {
		if err := l.dir.Remove(s.name(suffix)); err != nil {
			return l.fail(errors.Join(cause, err))
		}
	}
	return cause
}

// becomeActive makes a the active segment. Its file must be open, and its indexes ready for appends. mu is held.
func (l *Log) becomeActive(a activeSegment) {
	cfg := l.config.Load()
	a.opened = nowMs()
	if limit := min(cfg.SegmentJitterMs, cfg.SegmentMs); limit > 0 {
		a.jitterMs = rand.Int64N(limit)
	}
	a.seg.mu.Lock()
	a.seg.modified = 0 // appends change it
	a.seg.mu.Unlock()
	l.active = a
}

// closeActive lets go of the file and the indexes of an intact active segment, so that a log without appends needs no
// descriptor and little memory.
func (op *loader) closeActive() {
	op.releaseActive()
	op.active.indexes = nil
	op.active.seg.idx.Store(nil)
	op.active.seg.ring.Store(&noBatches)
}

// openActive undoes closeActive, if necessary. mu is held.
func (l *Log) openActive() error {
	a := &l.active
	if a.file != nil {
		return nil
	}
	x, err := a.seg.indexes()
	if err == nil {
		err = x.Activate()
	}
	if err == nil {
		a.file, err = a.seg.Acquire()
	}
	if err != nil {
		return l.diskError(err)
	}
	a.indexes = x
	a.seg.ring.Store(new(tailRing))
	return nil
}

// releaseActive releases the active segment's file, if it is held. mu is held.
func (l *Log) releaseActive() {
	if l.active.file != nil {
		l.active.seg.Release()
		l.active.file = nil
	}
}

// activate makes the last segment the active one, and finds the log end offset. A segment that was not recovered is
// trusted up to its last index entry. The bytes after that must be whole batches.
func (op *loader) activate(s *Segment) error {
	f, err := s.Acquire() // released when another segment becomes active
	if err != nil {
		return err
	}
	op.active = activeSegment{seg: s, file: f}
	if !op.endKnown {
		if err := op.findCleanEnd(s); err != nil {
			return err
		}
	}
	x := s.idx.Load()
	if err := x.Activate(); err != nil {
		return err
	}
	s.ring.Store(new(tailRing))
	op.becomeActive(activeSegment{seg: s, file: f, indexes: x})
	return nil
}

// findCleanEnd finds the end offset of a log that was closed cleanly.
func (op *loader) findCleanEnd(s *Segment) error {
	x, err := s.loadIndexes()
	if err == nil {
		var fault error
		if fault, err = op.tailFromIndex(s, x); fault != nil {
			return op.recoverActive(fault.Error())
		}
		op.intact = err == nil
	}
	if logfile.NeedsRebuild(err) {
		var scan batchfile.Scanner
		if x, scan, err = s.rebuildIndexes(op.active.file, s.base, err); err == nil {
			if scan.Fault != nil {
				return op.recoverActive(scan.Fault.Error())
			}
			op.end = s.base
			if scan.Size > 0 {
				op.end = scan.Last + 1
			}
		}
	}
	if err != nil {
		return err
	}
	if s.base < op.recoveryPoint && op.recoveryPoint < op.end {
		moved, err := op.lastBatchMoved(s)
		if err != nil {
			return err
		}
		if moved {
			op.intact = false
			return op.recoverActive(fmt.Sprintf("no batch ends at its recovery point %d", op.recoveryPoint))
		}
		if op.expected != nil { // it may be a file of another partition, which a repair finds out
			op.noteDamage(s, logfile.Damaged, fmt.Errorf("it ends at offset %d, but at %d when it was closed", op.end, op.recoveryPoint))
		}
	}
	// The file was cut between two batches. Such an entry would abort the transaction that its producer writes next.
	if s.txnList().LastOffset() >= op.end {
		op.intact = false
		return op.recoverActive(s.name(logfile.TxnIndexSuffix) + " names a marker beyond the end")
	}
	s.idx.Store(x)
	return nil
}

// lastBatchMoved is skipsRecoveryPoint for a log that was closed cleanly.
func (op *loader) lastBatchMoved(s *Segment) (moved bool, _ error) {
	scan := batchfile.ScanHeaders(op.active.file, 0, s.size.Load(), logfile.ScanChunk)
	defer scan.Close()
	for expect := s.base; scan.Next(); expect = scan.Last + 1 {
		moved = op.skipsRecoveryPoint(expect, scan.Location)
	}
	return moved, scan.Err
}

// recoverActive recovers the last segment although the shutdown was clean.
func (op *loader) recoverActive(fault string) error {
	segs := op.segments.Load()
	return op.recoverSegment(segs, len(segs)-1, false, "stopped cleanly, but: "+fault)
}

// tailFromIndex scans from the last index entry to the end of the file. fault means that those bytes are not whole
// batches in order.
func (op *loader) tailFromIndex(s *Segment, x *index.Set) (fault, err error) {
	last, indexed := x.LastOffset()
	from := int64(last.Pos)
	scan := batchfile.ScanHeaders(op.active.file, from, s.size.Load(), batchfile.LocateChunk)
	defer scan.Close()
	op.end = s.base
	newest := int64(-1)
	for scan.Next() {
		if scan.Pos == from && indexed && scan.Last != last.Offset {
			return nil, logfile.Malformed("%s: last entry (%d, %d) points to the batch of offset %d",
				s.name(logfile.IndexSuffix), last.Offset-s.base, last.Pos, scan.Last)
		}
		if scan.First < op.end {
			return fmt.Errorf("offset %d after %d at byte %d", scan.First, op.end-1, scan.Pos), nil
		}
		op.end = scan.Last + 1
		s.observe(scan.Header.MaxTimestamp(), scan.Last) // see checkLargest
		newest = max(newest, scan.Header.MaxTimestamp())
	}
	// Mostly the tail has the newest record, and the start needs no further read.
	if e, _ := x.LastTime(); e.Timestamp > newest && scan.Fault == nil && scan.Err == nil {
		return nil, s.checkLastTime(x, op.active.file)
	}
	return scan.Fault, scan.Err
}

// finishActive completes the active segment's indexes, and trims its preallocated files. mu is held.
func (l *Log) finishActive(sync bool) error {
	a := &l.active
	if a.file == nil { // it is as the last clean shutdown left it
		return nil
	}
	largest, _ := a.seg.largestSoFar()
	a.indexes.AppendTime(largest)
	if err := a.indexes.Finish(sync); err != nil {
		return err
	}
	size, err := a.file.Size()
	if err != nil {
		return err
	}
	if want := a.seg.size.Load(); size > want {
		a.seg.needsSync.Store(true)
		if err := a.file.Truncate(want); err != nil {
			return err
		}
		if sync {
			return a.file.Sync()
		}
	}
	return nil
}

// activeAge returns the active segment's age for segment.ms: from its first batch's timestamp to maxTime, or by the
// clock if that batch has no timestamp.
func (l *Log) activeAge(maxTime int64) (int64, error) {
	a := &l.active
	if !a.hasFirstTime {
		scan := batchfile.ScanHeaders(a.file, 0, a.seg.size.Load(), batchfile.LocateChunk)
		defer scan.Close()
		if !scan.Next() {
			return 0, scan.Err // a read or a scrub reports a malformed batch, and its repair rolls the segment
		}
		a.firstTime, a.hasFirstTime = scan.Header.MaxTimestamp(), true
	}
	if a.firstTime >= 0 {
		return maxTime - a.firstTime, nil
	}
	return nowMs() - a.opened, nil
}

// rollCause returns why n more bytes, with this max timestamp and last offset, need a new segment, or "". mu is held.
func (l *Log) rollCause(n int64, maxTime int64, last Offset, cfg *Config) (string, error) {
	a := &l.active
	size := a.seg.size.Load()
	if size > int64(cfg.SegmentBytes)-n {
		return fmt.Sprintf("segment.bytes %d would be exceeded: %d bytes and %d more", cfg.SegmentBytes, size, n), nil
	}
	if size > 0 {
		limit := cfg.SegmentMs
		if cfg.Compact {
			limit = min(limit, cfg.MaxCompactionLagMs)
		}
		waited, err := l.activeAge(maxTime)
		if err != nil {
			return "", err
		}
		if waited > limit-a.jitterMs {
			setting, less := "segment.ms", ""
			if limit < cfg.SegmentMs {
				setting = "max.compaction.lag.ms"
			}
			if a.jitterMs > 0 {
				less = ", less " + units.FormatAge(a.jitterMs) + " of jitter"
			}
			return fmt.Sprintf("%s is %s%s, and the segment spans more", setting, units.FormatAge(limit), less), nil
		}
		if cfg.Exact() {
			if cause := exactRollCause(waited, maxTime, cfg); cause != "" {
				return cause, nil
			}
		}
	}
	switch {
	case a.indexes.OffsetsFull():
		return fmt.Sprintf("segment.index.bytes %d is reached by the offset index", cfg.IndexBytesMax), nil
	case a.indexes.TimesFull():
		return fmt.Sprintf("segment.index.bytes %d is reached by the time index", cfg.IndexBytesMax), nil
	case last-a.seg.base >= index.DeltaLimit:
		return fmt.Sprintf("offset %d is too far from the base", last), nil
	}
	return "", nil
}

// roll begins a new segment at base, which is not below the log's end. On an error nothing has changed. mu is held.
func (l *Log) roll(base Offset, cause string) error {
	if err := l.openActive(); err != nil {
		return err
	}
	a, cfg := &l.active, l.config.Load()
	old := a.seg
	if old.base == base {
		if old.size.Load() > 0 {
			return l.fail(fmt.Errorf("roll onto the base %d of a segment that is not empty", base))
		}
		// The segment is empty but its indexes are full, so only the indexes are reset.
		if err := a.indexes.Reset(cfg.IndexBytesMax); err != nil {
			return l.diskError(err)
		}
		a.sinceIndex = 0
		l.event(EventRoll, base, "%s is reused because it is empty: %s", old.FileName(), cause)
		return nil
	}
	if err := old.saveTxnIndex(); err != nil {
		return l.diskError(err)
	}
	if err := l.saveTxnChecksums(); err != nil {
		return l.diskError(err)
	}
	if err := l.markRoll(base); err != nil {
		return err
	}
	next, err := l.createSegment(base, cfg)
	if err != nil {
		return l.diskError(err)
	}
	err = l.finishActive(false)
	if err == nil {
		l.producers.SetEndOffset(max(l.producers.EndOffset(), base))
		err = l.producers.TakeSnapshot(false)
	}
	if err != nil {
		return l.diskError(l.undoCreate(next.seg, err))
	}
	old.needsSync.Store(true) // its indexes need an fsync even if its records have had one
	l.becomeActive(next)
	l.segments.Append(next.seg)
	old.ring.Store(nil)
	old.unloadAborted()
	old.Release()
	l.event(EventRoll, base, "%s", cause)
	l.background.Start("flush", l.flushRolled)
	return nil
}

// Roll closes the active segment, if it holds anything, and begins the next.
func (l *Log) Roll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.active.seg.size.Load() == 0 {
		return nil
	}
	return l.roll(l.EndOffset(), "requested")
}
