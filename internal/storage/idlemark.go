package storage

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// The idle mark says that a log without fsync has no unflushed records, so that a power cut takes nothing from it. The next write
// removes the mark, and fsyncs the directory in the background. Only a leader's acknowledgement waits for that, so the mark counts
// only if all replicas have it. Kafka and older releases remove it. See docs/decisions/0076.
const idleMarkName = "09223372036854775807.idle" + logfile.CleanedSuffix

const (
	// idleMarkAfter is the time without a write after which a flushed log is marked.
	idleMarkAfter = 5 * time.Second
	// idleFlushAfter is that after which a log is flushed for it. The kernel has long written its records by then.
	idleFlushAfter = 5 * time.Minute
	// wakeWaitMax bounds the leader's wait, because a slow fsync must not stop a topic that has asked for none.
	wakeWaitMax = 200 * time.Millisecond
)

// An idleState is what a log knows of its idle mark.
type idleState struct {
	marked atomic.Bool            // changed under Log.mu
	heldAt atomic.Pointer[Offset] // the SafeEnd while a leader waits for the mark's removal

	// The log has ended at seenEnd since seenAt. They belong to the caller of MarkIfIdle.
	seenEnd Offset
	seenAt  time.Time
}

// IdleMarked reports whether the log has the idle mark.
func (l *Log) IdleMarked() bool { return l.idle.marked.Load() }

// MarkIfIdle stores the idle mark if it is due. One goroutine calls it, every few seconds.
func (l *Log) MarkIfIdle(now time.Time) error {
	if l.IdleMarked() || !l.CacheMarked() || l.Durable() {
		return nil
	}
	end := l.EndOffset()
	if end != l.idle.seenEnd || l.idle.seenAt.IsZero() {
		l.idle.seenEnd, l.idle.seenAt = end, now
	}
	quiet := now.Sub(l.idle.seenAt)
	if quiet < idleMarkAfter || (l.durable.syncedEnd() < end && quiet < idleFlushAfter) {
		return nil
	}
	if err := l.Flush(); err != nil {
		return err
	}
	if err := l.createIdleMark(); err != nil {
		return err
	}
	return l.syncNames()
}

// createIdleMark does nothing if a write or a loss has come first.
func (l *Log) createIdleMark() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || l.durable.syncedEnd() < l.EndOffset() || !l.CacheMarked() {
		return err
	}
	created, err := logfile.Touch(l.dir.FS, l.dir.Path(idleMarkName))
	l.idle.marked.Store(created || err == nil)
	return l.diskError(err)
}

// syncNames fsyncs the log's directory without blocking appends.
func (l *Log) syncNames() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if err := l.dir.Sync(); err != nil {
		return l.dirSyncError(err)
	}
	return nil
}

// endIdle precedes a write. mu is held.
func (l *Log) endIdle(leads bool) error {
	if !l.IdleMarked() {
		return nil
	}
	if err := l.dir.Remove(idleMarkName); err != nil {
		return l.diskError(err)
	}
	l.idle.marked.Store(false)
	l.renamesUnsynced = true
	removed := make(chan struct{})
	l.background.Go(func(quit <-chan struct{}) {
		defer close(removed)
		l.syncIdleEnd(quit)
	})
	if leads {
		l.idle.heldAt.Store(new(l.EndOffset()))
		l.background.Go(func(<-chan struct{}) {
			select {
			case <-removed:
			case <-time.After(wakeWaitMax):
			}
			l.idle.heldAt.Store(nil)
			l.durable.notify()
		})
	}
	return nil
}

// syncIdleEnd makes the mark's removal durable. Only a lack of descriptors is retried: any other error has failed the log.
func (l *Log) syncIdleEnd(quit <-chan struct{}) {
	select {
	case <-quit:
		return
	case l.flushTimer.slots <- struct{}{}:
		defer func() { <-l.flushTimer.slots }()
	}
	for l.syncNames() != nil && l.Err() == nil {
		select {
		case <-quit:
			return
		case <-time.After(flushRetry):
		}
	}
}
