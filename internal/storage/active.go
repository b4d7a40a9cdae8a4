package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"

	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// createSegment makes the files of a segment based at base; what was there of that name is replaced.
func (l *Log) createSegment(base Offset, cfg *Config) (activeSegment, error) {
	s := newSegment(&l.shared, base, 0)
	s.largestKnown = true
	f, err := l.at.FS.OpenFile(l.at.Path(s.name(logfile.LogSuffix)), logfile.CreateFlags|os.O_TRUNC, 0o644)
	if err != nil {
		return activeSegment{}, err
	}
	s.desc.Adopt(f)
	s.ring.Store(new(tailRing))
	var x *index.Set
	if cfg.Preallocate {
		err = f.Truncate(int64(cfg.SegmentBytes))
	}
	if err == nil {
		x, err = index.Create(l.at, base, cfg.IndexBytesMax)
	}
	if err == nil {
		err = index.RewriteTxns(l.at, base, nil)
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
	l.active.named, l.renamed = false, true // the next flush makes the removal durable
	for _, suffix := range logfile.SegmentSuffixes {
		if err := l.at.Remove(s.name(suffix)); err != nil {
			return l.fail(errors.Join(cause, err))
		}
	}
	return cause
}

// becomeActive makes a segment with open file and growable indexes the one that is appended to. mu is held.
func (l *Log) becomeActive(a activeSegment) {
	cfg := l.config.Load()
	a.opened = nowMs()
	if limit := min(cfg.SegmentJitterMs, cfg.SegmentMs); limit > 0 {
		a.jitterMs = rand.Int64N(limit)
	}
	a.seg.mu.Lock()
	a.seg.modified = 0 // from here on it changes
	a.seg.mu.Unlock()
	l.active = a
}

// activate makes the last segment of an opening the active one, and finds out where the log ends. A segment that was not
// recovered is believed as far as its last index entry; what comes after must be whole batches.
func (op *opening) activate(s *Segment) error {
	f, err := s.Acquire() // given back when another segment becomes active
	if err != nil {
		return err
	}
	op.active = activeSegment{seg: s, file: f}
	if !op.endOK {
		if err := op.trustTail(s); err != nil {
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

// trustTail finds the end of a log that was stopped cleanly.
func (op *opening) trustTail(s *Segment) error {
	x, err := s.loadIndexes()
	if err == nil {
		var fault error
		if fault, err = op.tailFromIndex(s, x); fault != nil {
			return op.recoverActive(fault.Error())
		}
	}
	if logfile.NeedsRebuild(err) {
		var scan batchfile.Scanner
		if x, scan, err = s.rebuildIndexes(op.active.file, err); err == nil {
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
	s.idx.Store(x)
	return nil
}

// recoverActive recovers the last segment after all.
func (op *opening) recoverActive(fault string) error {
	segs := op.segments.Load()
	return op.recoverSegment(segs, len(segs)-1, false, "stopped cleanly, but: "+fault)
}

// tailFromIndex scans from the last index entry to the end of the file. fault: that is not whole batches.
func (op *opening) tailFromIndex(s *Segment, x *index.Set) (fault, err error) {
	last, indexed := x.LastOffset()
	from := int64(last.Pos)
	scan := batchfile.ScanHeaders(op.active.file, from, s.size.Load(), batchfile.LocateChunk)
	defer scan.Close()
	op.end = s.base
	for first := true; scan.Next(); first = false {
		if first && indexed && scan.Last != last.Offset {
			return nil, fmt.Errorf("%s: %w", s.name(logfile.IndexSuffix), logfile.Malformed("last entry (%d, %d) points to the batch of offset %d", last.Offset-s.base, last.Pos, scan.Last))
		}
		if scan.First < op.end {
			return fmt.Errorf("offset %d after %d at byte %d", scan.First, op.end-1, scan.Pos), nil
		}
		op.end = scan.Last + 1
	}
	return scan.Fault, scan.Err
}

// finishActive gives the active segment's files the form that a closed segment has. mu is held.
func (l *Log) finishActive(sync bool) error {
	a := &l.active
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
		a.seg.cut.Store(true)
		if err := a.file.Truncate(want); err != nil {
			return err
		}
		if sync {
			return a.file.Sync()
		}
	}
	return nil
}

// waited tells how long the active segment has waited for its successor when a batch with maxTime comes: by the records' own
// times, or by the clock when they have none.
func (l *Log) waited(maxTime int64) (int64, error) {
	a := &l.active
	if !a.hasFirstTime {
		scan := batchfile.ScanHeaders(a.file, 0, a.seg.size.Load(), batchfile.LocateChunk)
		defer scan.Close()
		if !scan.Next() {
			return 0, errors.Join(scan.Fault, scan.Err)
		}
		a.firstTime, a.hasFirstTime = scan.Header.MaxTimestamp(), true
	}
	if a.firstTime >= 0 {
		return maxTime - a.firstTime, nil
	}
	return nowMs() - a.opened, nil
}

// rollCause tells why a set of n bytes, with these times and offsets, begins a new segment; "" if it does not. mu is held.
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
		waited, err := l.waited(maxTime)
		if err != nil {
			return "", err
		}
		if waited > limit-a.jitterMs {
			return fmt.Sprintf("segment.ms %d minus %d of jitter has elapsed: %d", limit, a.jitterMs, waited), nil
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
	a, cfg := &l.active, l.config.Load()
	old := a.seg
	if old.base == base {
		if old.size.Load() > 0 {
			return l.fail(fmt.Errorf("roll onto the base %d of a segment that is not empty", base))
		}
		// Its indexes were full though it holds nothing: it begins again.
		if err := a.indexes.Reset(cfg.IndexBytesMax); err != nil {
			return l.diskError(err)
		}
		a.sinceIndex = 0
		l.event("roll", base, "%s is reused because it is empty: %s", old.name(logfile.LogSuffix), cause)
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
	segs := append(l.list()[:len(l.list()):len(l.list())], next.seg)
	old.cut.Store(true) // its indexes need an fsync even if its records have had one
	l.becomeActive(next)
	l.segments.Store(segs)
	old.ring.Store(nil)
	old.Release()
	l.event("roll", base, "%s", cause)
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
