package storage

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// flushIfDue flushes when flush.messages demands it, so that end is covered.
func (l *Log) flushIfDue(cfg *Config, end Offset) error {
	if int64(end-l.RecoveryPoint()) < cfg.FlushMessages && cfg.FlushMs > 0 {
		l.scheduleFlush(cfg)
		return nil
	}
	return l.flushTo(end)
}

// Flush fsyncs everything below the end offset and moves the recovery point there. Concurrent calls share an fsync.
func (l *Log) Flush() error { return l.flushTo(l.EndOffset()) }

// flushTo returns once the recovery point is at or beyond end, unless the log was cut below it meanwhile.
func (l *Log) flushTo(end Offset) error {
	if err := l.Err(); err != nil {
		return err
	}
	if l.RecoveryPoint() >= min(end, l.EndOffset()) {
		return nil
	}
	return l.syncs.Do(true, l.sync)
}

// sync makes the log durable up to its end or, unless all is wanted, up to the active segment's base, and moves the recovery
// point. Only one runs at a time.
func (l *Log) sync(all bool) error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	if err := l.usable(); err != nil {
		l.mu.Unlock()
		return err
	}
	segs, end, cuts := l.list(), l.EndOffset(), l.truncations.Load()
	renamed, marks := l.renamed, l.rollMarks
	newFiles, snapshots := !l.active.named || renamed, l.producers.Snapshots()
	l.renamed = false
	proven := end // where the recovery point may go: not beyond a line of an epoch that a full disk does not take (I8)
	if err := l.epochs.save(end); vfs.Exhausted(err) {
		proven = l.epochs.unsavedFrom(end)
	} else if err != nil {
		l.mu.Unlock()
		return l.diskError(err)
	}
	// The snapshots of segments that are synced now are worth keeping, too.
	synced := l.synced
	var snaps []Offset
	for _, o := range snapshots {
		if o > synced && o <= segs[len(segs)-1].base {
			snaps = append(snaps, o)
		}
	}
	l.mu.Unlock()

	last := len(segs) - 1
	for i, s := range segs {
		if i == last && !all {
			end = s.base
			break
		}
		if i < last && segs[i+1].base <= synced && !s.cut.Load() {
			continue
		}
		if err := s.sync(i < last); err != nil {
			return l.syncError(err, renamed)
		}
		newFiles = newFiles || i < last
	}
	for _, name := range marks {
		if err := l.at.Remove(name); err != nil {
			return l.fail(err)
		}
		newFiles = true
	}
	if newFiles {
		for _, o := range snaps {
			if err := logfile.Sync(l.at.FS, l.at.Path(logfile.Name(o, logfile.SnapshotSuffix))); err != nil && !logfile.NeedsRebuild(err) {
				return l.syncError(err, renamed)
			}
		}
		if err := l.at.Sync(); err != nil {
			return l.syncError(err, renamed)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.rollMarks = l.rollMarks[len(marks):]
	if l.truncations.Load() != cuts {
		// Bytes were taken back while others were synced; what is at these offsets now was perhaps not. Whoever needs it asks again.
		return nil
	}
	if newFiles && l.active.seg == segs[last] {
		l.active.named = true
	}
	l.synced = max(l.synced, end)
	if proven = min(proven, end); proven > l.RecoveryPoint() {
		l.recoveryPoint.Store(int64(proven))
	}
	return nil
}

// syncError makes the error of a sync. One that found no descriptor has synced nothing, and the next one begins again.
func (l *Log) syncError(err error, renamed bool) error {
	if !vfs.NoDescriptor(err) {
		return l.fail(err)
	}
	l.mu.Lock()
	l.renamed = l.renamed || renamed
	l.mu.Unlock()
	return &DiskFullError{l.partition, err}
}

// nameError makes the error of an fsync of the directory whose names have not been relied on yet.
func (l *Log) nameError(err error) error {
	if vfs.NoDescriptor(err) {
		return &DiskFullError{l.partition, err}
	}
	return l.fail(err)
}

// sync fsyncs a segment's .log and, of a closed one, its indexes. Those of the active segment are rebuilt by a
// recovery that finds the recovery point in it, so they need no fsync. A segment that is gone needs none either.
func (s *Segment) sync(closed bool) (err error) {
	_, err = s.Acquire()
	if errors.Is(err, ErrSegmentGone) {
		return nil
	}
	if err != nil {
		return err
	}
	defer s.Release()
	cut := s.cut.Swap(false)
	defer func() {
		if cut && err != nil {
			s.cut.Store(true) // its indexes may not have been synced
		}
	}()
	if err := s.desc.Sync(); err != nil {
		return err
	}
	if !closed {
		return nil
	}
	if x := s.idx.Load(); x != nil {
		return x.Sync()
	}
	return nil
}

// flushRolled is the goroutine that a roll starts: it makes closed segments durable until none is left that is not.
func (l *Log) flushRolled(quit <-chan struct{}) {
	for {
		select {
		case <-quit:
			return
		default:
		}
		// A failure fails the log: the next append says so.
		active := l.activeBase()
		err := l.syncs.Do(false, l.sync)
		if l.background.Ended("flush", func() bool { return err != nil || l.activeBase() == active }) {
			return
		}
	}
}

// activeBase is the base offset of the active segment.
func (l *Log) activeBase() Offset {
	segs := l.list()
	return segs[len(segs)-1].base
}

const (
	// flushMsNever is the flush.ms from which no timer runs: a Duration cannot hold it.
	flushMsNever = math.MaxInt64 / int64(time.Millisecond)
	// flushRetry is the pause after a timed flush that found no file descriptor.
	flushRetry = 100 * time.Millisecond
)

// flushes reports whether flush.messages or flush.ms is set.
func (c *Config) flushes() bool { return c.FlushMessages < math.MaxInt64 || c.FlushMs < flushMsNever }

// scheduleFlush starts the flush.ms timer for records that were just written, unless it is running.
func (l *Log) scheduleFlush(cfg *Config) {
	if cfg.FlushMs < flushMsNever && l.dirtySince.Load() == nil {
		now := time.Now()
		l.dirtySince.CompareAndSwap(nil, &now)
		l.background.Start("flush.ms", l.flushOnTime)
	}
}

// flushOnTime is the goroutine that fsyncs the log flush.ms after its oldest unflushed append. It ends when there is none.
func (l *Log) flushOnTime(quit <-chan struct{}) {
	var pause time.Duration
	for !l.background.Ended("flush.ms", func() bool { return l.dirtySince.Load() == nil }) {
		since := l.dirtySince.Load()
		interval := time.Duration(min(l.config.Load().FlushMs, flushMsNever)) * time.Millisecond
		select {
		case <-quit:
			return
		case <-l.flushMsChanged:
			continue
		case <-time.After(max(pause, interval-time.Since(*since))):
		}
		select {
		case <-quit:
			return
		case l.flushSlots <- struct{}{}:
		}
		l.dirtySince.Store(nil)
		pause = 0
		if err := l.Flush(); err != nil && l.Err() == nil { // any other error has failed the log
			l.dirtySince.Store(since)
			pause = flushRetry
		}
		<-l.flushSlots
	}
}

// filesUnsynced reports whether a sync has work to do even if every record is durable.
func (l *Log) filesUnsynced() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.rollMarks) > 0 || slices.ContainsFunc(l.list(), func(s *Segment) bool { return s.cut.Load() })
}
