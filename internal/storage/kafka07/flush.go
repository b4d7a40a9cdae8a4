package kafka07

import (
	"container/heap"
	"errors"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/storage/segments"
)

// Flush makes all earlier appends durable. Concurrent calls share an fsync.
func (l *Log) Flush() error {
	l.mu.Lock()
	err, clean := l.checkUsable(), l.appended == l.flushed
	l.mu.Unlock()
	if err != nil || clean {
		return err
	}
	return l.syncs.Do(true, func(bool) error { return l.sync() })
}

// sync fsyncs the active segment, and its directory if the segment's name is not durable yet. Only one call runs at a
// time.
func (l *Log) sync() error {
	l.mu.Lock()
	if err := l.checkUsable(); err != nil {
		l.mu.Unlock()
		return err
	}
	segs := l.segments.Load()
	s, appended, nameDurable, began := segs[len(segs)-1], l.appended, l.nameDurable, time.Now()
	l.mu.Unlock()

	_, err := s.acquire()
	if errors.Is(err, segments.ErrGone) {
		return nil // the log was closed or the segment was rolled and deleted, and both flush it first
	}
	if err != nil {
		return l.fail(err)
	}
	err = s.desc.Sync()
	s.release()
	if err == nil && !nameDurable {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		return l.fail(err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.segments.Load(); now[len(now)-1] == s {
		l.nameDurable = true
	}
	if appended > l.flushed {
		l.flushed = appended
		l.dirtySince = began // any append that is still unflushed came after this fsync began
	}
	return nil
}

// queueFlush schedules a flush after the first append to a fully flushed log. mu is held.
func (l *Log) queueFlush() {
	if l.config.FlushInterval > 0 && !l.queued {
		l.queued = true
		l.flusher.add(l, l.dirtySince.Add(l.config.FlushInterval))
	}
}

// flushIfDue flushes the log if its oldest unflushed message has reached FlushInterval. It returns when the next flush
// is due. more is false if nothing is left to flush.
func (l *Log) flushIfDue() (due time.Time, more bool) {
	if due, more = l.nextFlush(); !more || time.Now().Before(due) {
		return due, more
	}
	_ = l.Flush() // an error fails the log, and the next append returns it
	return l.nextFlush()
}

func (l *Log) nextFlush() (due time.Time, more bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queued = l.checkUsable() == nil && l.appended > l.flushed
	return l.dirtySince.Add(l.config.FlushInterval), l.queued
}

// A flusher flushes each log whose oldest unflushed message has reached FlushInterval. One goroutine serves all its
// logs, and runs only while a flush is scheduled.
type flusher struct {
	background segments.Background

	// mu guards queue. It may be taken while a log's mu is held.
	mu    sync.Mutex
	queue flushQueue
}

// add schedules a flush of l at due.
func (f *flusher) add(l *Log, due time.Time) {
	f.mu.Lock()
	heap.Push(&f.queue, scheduledFlush{due, l})
	f.mu.Unlock()
	f.background.Start("flush", f.run)
}

func (f *flusher) run(quit <-chan struct{}) {
	for {
		at, ok := f.next()
		if !ok {
			if f.background.Ended("flush", func() bool { _, ok := f.next(); return !ok }) {
				return
			}
			continue
		}
		timer := time.NewTimer(time.Until(at.due))
		select {
		case <-quit:
			timer.Stop()
			return
		case <-timer.C:
		}
		l := f.pop() // may be another log than at.log, if one with an earlier deadline was added meanwhile
		if due, more := l.flushIfDue(); more {
			f.add(l, due)
		}
	}
}

func (f *flusher) next() (scheduledFlush, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue) == 0 {
		return scheduledFlush{}, false
	}
	return f.queue[0], true
}

func (f *flusher) pop() *Log {
	f.mu.Lock()
	defer f.mu.Unlock()
	return heap.Pop(&f.queue).(scheduledFlush).log
}

// stop ends the goroutine. Log.Close flushes whatever was still scheduled.
func (f *flusher) stop() { f.background.Stop() }

// A scheduledFlush is a log and the time when it must be flushed.
type scheduledFlush struct {
	due time.Time
	log *Log
}

// A flushQueue is a min-heap ordered by due.
type flushQueue []scheduledFlush

func (q flushQueue) Len() int           { return len(q) }
func (q flushQueue) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q flushQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *flushQueue) Push(x any)        { *q = append(*q, x.(scheduledFlush)) }
func (q *flushQueue) Pop() any {
	old := *q
	last := old[len(old)-1]
	old[len(old)-1] = scheduledFlush{}
	*q = old[:len(old)-1]
	return last
}
