package storage

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A deletion is files that go at a time.
type deletion struct {
	at    time.Time
	names []string
}

// A deletionQueue is what waits to be unlinked, the first first.
type deletionQueue struct {
	// mu guards the field below. It is a leaf.
	mu    lock.Mutex
	queue []deletion
}

func (q *deletionQueue) add(d deletion) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue = append(q.queue, d)
}

func (q *deletionQueue) first() (deletion, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queue) == 0 {
		return deletion{}, false
	}
	return q.queue[0], true
}

func (q *deletionQueue) pop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue = slices.Delete(q.queue, 0, 1)
}

// discard takes away the files of segments that are no longer in the list: their names end in .deleted now, and they are
// unlinked after file.delete.delay.ms, or at the next start. mu is held.
func (l *Log) discard(gone []*Segment) error {
	var names []string
	var errs error
	away := func(name string) {
		err := l.at.FS.Rename(l.at.Path(name), l.at.Path(name+logfile.DeletedSuffix))
		switch {
		case err == nil:
			names = append(names, name+logfile.DeletedSuffix)
		case !errors.Is(err, fs.ErrNotExist):
			errs = errors.Join(errs, err)
		}
	}
	// Until these renames are durable, a crash brings back what was perhaps never synced, and what follows it is not safe.
	l.renamed = true
	for _, s := range gone {
		s.retire()
		for _, suffix := range logfile.SegmentSuffixes {
			away(s.name(suffix))
		}
		if l.producers.ForgetSnapshot(s.base) {
			away(logfile.Name(s.base, logfile.SnapshotSuffix))
		}
	}
	if errs != nil {
		return l.diskError(errs)
	}
	l.deleteLater(names)
	return nil
}

// unlinkLater is the goroutine that removes .deleted files when their time has come, until none is left or the log closes.
func (l *Log) unlinkLater(quit <-chan struct{}) {
	for {
		d, ok := l.deletions.first()
		if !ok {
			if l.background.Ended("delete", func() bool { _, ok := l.deletions.first(); return !ok }) {
				return
			}
			continue
		}
		timer := time.NewTimer(time.Until(d.at))
		select {
		case <-quit:
			timer.Stop()
			return // what is left is removed by the next Open
		case <-timer.C:
		}
		for _, name := range d.names {
			if err := l.at.Remove(name); err != nil {
				l.event("delete-segment", -1, "%s could not be removed and stays until the next start: %v", name, err)
			}
		}
		l.deletions.pop()
	}
}

// deleteLater has files unlinked after file.delete.delay.ms, or at the next start.
func (l *Log) deleteLater(names []string) {
	delay := time.Duration(min(l.config.Load().FileDeleteDelayMs, int64(time.Hour/time.Millisecond)*24*365)) * time.Millisecond
	l.deletions.add(deletion{time.Now().Add(delay), names})
	l.background.Start("delete", l.unlinkLater)
}
