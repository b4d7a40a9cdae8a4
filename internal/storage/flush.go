package storage

import (
	"errors"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
)

// flushIfDue does what the flush settings demand after an append up to end. It waits only for the fsync of flush.messages above 1, or of a
// log without a journal.
func (l *Log) flushIfDue(end Offset) error {
	cfg := l.config.Load()
	switch {
	case cfg.Durable() && l.placement.Load().Journal != nil:
		l.flushUnjournaled()
	case cfg.Durable(), int64(end-l.RecoveryPoint()) >= cfg.FlushMessages:
		return l.flushTo(end)
	default:
		l.flushTimer.schedule()
	}
	return nil
}

// Flush fsyncs everything below the end offset and moves the recovery point there. Concurrent calls share an fsync.
func (l *Log) Flush() error { return l.flushTo(l.EndOffset()) }

// flushTo returns once the recovery point is at or beyond end, unless the log was truncated below end meanwhile.
func (l *Log) flushTo(end Offset) error {
	if err := l.Err(); err != nil {
		return err
	}
	if min(l.RecoveryPoint(), l.trust.syncedEnd()) >= min(end, l.EndOffset()) {
		return nil
	}
	return l.syncs.Do(true, l.sync)
}

// sync fsyncs the log and raises the recovery point: to the end offset if all is set, otherwise to the active segment's
// base offset. Only one sync runs at a time.
func (l *Log) sync(all bool) error {
	defer l.trust.notify()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	if err := l.usable(); err != nil {
		l.mu.Unlock()
		return err
	}
	segs, end, cuts := l.list(), l.EndOffset(), l.truncations.Load()
	renamed, marks := l.renamesUnsynced, l.finishedRollMarks()
	newFiles, snapshots := !l.active.nameSynced || renamed, l.producers.Snapshots()
	zeroWrites := l.trust.countZeros()
	l.renamesUnsynced = false
	if all {
		l.journaling.beginFlush()
	}
	// The producer snapshots of the newly synced segments are fsynced too.
	synced := l.trust.syncedEnd()
	var snaps []Offset
	for _, o := range snapshots {
		rolledAtSynced := o == synced && len(marks) > 0
		if (o > synced || rolledAtSynced) && o <= segs[len(segs)-1].base {
			snaps = append(snaps, o)
		}
	}
	l.mu.Unlock()

	// The recovery point must not pass a leader epoch that a full disk keeps out of the checkpoint (I8).
	proven := end
	if err := l.saveEpochs(end); vfs.Exhausted(err) {
		proven = l.epochs.unsavedFrom(end)
	} else if errors.Is(err, errClosed) {
		return &FailedError{l.partition, err}
	} else if err != nil {
		return l.diskError(err)
	}
	last := len(segs) - 1
	for i, s := range segs {
		if i == last && !all {
			end = s.base
			break
		}
		if i < last && segs[i+1].base <= synced && !s.needsSync.Load() {
			continue
		}
		if err := s.sync(i < last); err != nil {
			return l.syncError(err, renamed)
		}
		newFiles = newFiles || i < last
	}
	if newFiles || len(marks) > 0 {
		if err := l.syncSnapshots(snaps); err != nil {
			return l.syncError(err, renamed)
		}
	}
	for _, name := range marks {
		if err := l.dir.Remove(name); err != nil {
			return l.fail(err)
		}
		newFiles = true
	}
	if newFiles {
		if err := l.dir.Sync(); err != nil {
			return l.syncError(err, renamed)
		}
	}
	if err := l.trust.coverZeros(max(end, synced), zeroWrites, all); err != nil {
		return l.syncError(err, renamed)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.rollMarks = l.rollMarks[len(marks):]
	if l.truncations.Load() != cuts {
		// The log was truncated during the fsync, so these offsets may now hold unflushed bytes. A later flush covers
		// them.
		return nil
	}
	if newFiles && l.active.seg == segs[last] {
		l.active.nameSynced = true
	}
	if newFiles {
		l.syncedFirstBase.Store(int64(segs[0].base))
	}
	l.trust.setSynced(max(l.trust.syncedEnd(), end))
	if proven = min(proven, end); proven > l.RecoveryPoint() {
		l.recoveryPoint.Store(int64(proven))
	}
	return nil
}

// saveEpochs is the part of a flush that saves the leader epochs. A power cut during extendEpochs can leave a file that Kafka refuses,
// but a log with journal entries needs a start of Quire after a power cut in any case.
func (l *Log) saveEpochs(end Offset) error {
	if l.trust.journaled() {
		if err := l.extendEpochs(end); err != nil {
			return err
		}
	}
	return l.epochs.save(end)
}

// syncError classifies the error of a sync. Without a file descriptor nothing was synced, and the next sync starts
// over. Any other error fails the log.
func (l *Log) syncError(err error, renamed bool) error {
	if !vfs.NoDescriptor(err) {
		return l.fail(err)
	}
	l.mu.Lock()
	l.renamesUnsynced = l.renamesUnsynced || renamed
	l.mu.Unlock()
	return &DiskFullError{l.partition, err}
}

// dirSyncError classifies the error of a directory fsync that nothing relies on yet, and that can therefore be retried.
func (l *Log) dirSyncError(err error) error {
	if vfs.NoDescriptor(err) {
		return &DiskFullError{l.partition, err}
	}
	return l.fail(err)
}

// sync fsyncs the .log file and, for a closed segment, the indexes. The active segment's indexes need no fsync, because
// recovery rebuilds them. A segment that is gone needs none either.
func (s *Segment) sync(closed bool) (err error) {
	_, err = s.Acquire()
	if errors.Is(err, ErrSegmentGone) {
		return nil
	}
	if err != nil {
		return err
	}
	defer s.Release()
	cut := closed && s.needsSync.Swap(false) // a roll may have closed it since the caller looked
	defer func() {
		if cut && err != nil {
			s.needsSync.Store(true) // its indexes may not have been synced
		}
	}()
	if err := s.file.Sync(); err != nil {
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

// flushRolled is the goroutine that a roll starts. It runs until all closed segments are durable.
func (l *Log) flushRolled(quit <-chan struct{}) {
	for {
		select {
		case <-quit:
			return
		default:
		}
		// An error fails the log, and the next append reports it.
		active := l.activeBase()
		err := l.syncs.Do(false, l.sync)
		if err == nil {
			err = l.ListSegments()
		}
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

// flushes reports whether flush.messages or flush.ms is set.
func (c *Config) flushes() bool { return c.FlushMessages < math.MaxInt64 || c.FlushMs < flushMsNever }

// flushDelayMs is how long a record that needs an fsync of its segment may wait for it.
func (c *Config) flushDelayMs() int64 {
	if c.Durable() {
		return 0
	}
	return min(c.FlushMs, flushMsNever)
}

// flushOnTime is the flush of the log's flushTimer. Only a lack of descriptors is retried: any other error has failed the log.
func (l *Log) flushOnTime() (retry bool) { return l.Flush() != nil && l.Err() == nil }

// filesUnsynced reports whether a sync has work to do even if every record is durable.
func (l *Log) filesUnsynced() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.rollMarks) > 0 || slices.ContainsFunc(l.list(), func(s *Segment) bool { return s.needsSync.Load() })
}
