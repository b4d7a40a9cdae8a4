package storage

import (
	"errors"
	"fmt"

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

// roll begins a new segment at base, which is not below the log's end. On an error nothing has changed. The log is locked.
// Appends wait for its fsyncs, because they belong in the new segment. Reads and flushes do not.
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
	if err := l.holdingAppends(old.saveTxnIndex); err != nil {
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
	err = l.active.finish(false)
	if err == nil {
		l.producers.SetEndOffset(max(l.producers.EndOffset(), base))
		err = l.producers.TakeSnapshot(false)
	}
	if err != nil {
		return l.diskError(l.undoCreate(next.seg, err))
	}
	old.needsSync.Store(true) // its indexes need an fsync even if its records have had one
	l.active.begin(next)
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
	l.lock()
	defer l.unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.active.seg.size.Load() == 0 {
		return nil
	}
	return l.roll(l.EndOffset(), "requested")
}

// rollIfDue rolls the log if n more bytes, with offsets first to last, must not go into the active segment. mu is held.
func (l *Log) rollIfDue(first Offset, n, maxTime int64, last Offset, cfg *Config) error {
	if err := l.openActive(); err != nil {
		return err
	}
	cause, err := l.active.rollCause(n, maxTime, last, cfg)
	if err != nil {
		return l.diskError(err)
	}
	if cause == "" {
		return nil
	}
	if l.metadata && l.active.seg.size.Load()+n <= segmentBytesLimit {
		return l.rollMetadata(first, cause)
	}
	return l.roll(first, cause)
}
