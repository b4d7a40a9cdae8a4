package storage

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A deletion is files to unlink at a given time.
type deletion struct {
	at    time.Time
	names []string
}

// A deletionQueue holds the pending deletions, oldest first.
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

func (q *deletionQueue) names() (all []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, d := range q.queue {
		all = append(all, d.names...)
	}
	return all
}

func (q *deletionQueue) pop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue = slices.Delete(q.queue, 0, 1)
}

// discard renames the files of segments that have left the list to .deleted. They are unlinked after
// file.delete.delay.ms, or at the next start. mu is held.
func (l *Log) discard(gone []*Segment) error {
	files := deletedFiles{dir: l.dir}
	// Until these renames are durable, a crash can bring back unflushed segments, and recovery would cut off what
	// follows them.
	l.renamesUnsynced = true
	for _, s := range gone {
		s.retire()
		for _, suffix := range logfile.SegmentSuffixes {
			files.rename(s.name(suffix))
		}
		if l.producers.ForgetSnapshot(s.base) {
			files.rename(logfile.Name(s.base, logfile.SnapshotSuffix))
		}
	}
	if files.err != nil {
		return l.fail(files.err) // a segment that is left would bring its records back at the next start
	}
	l.deleteLater(files.names)
	return nil
}

// discardAll deletes all segments of a log that starts at its end, on a disk that has no space for a roll. mu is held. keeps I39
func (l *Log) discardAll() error {
	if invariants.Enabled {
		invariants.Check(l.StartOffset() == l.EndOffset(), "storage I35: %s is emptied, but starts at %d", l.name, l.StartOffset())
	}
	if err := l.openActive(); err != nil {
		return err
	}
	segs := l.list()
	last := len(segs) - 1
	l.segments.Store([]*Segment{segs[last]})
	if err := l.discard(segs[:last]); err != nil {
		return err
	}
	// The directory cannot grow either, so the new names of the active segment need the entries of these files.
	for _, name := range l.deletions.names() {
		if err := l.removeUnused(name); err != nil {
			return l.fail(err)
		}
	}
	if err := l.reuseActive(); err != nil {
		return l.fail(err)
	}
	return nil
}

// reuseActive turns the files of the only segment into those of an empty one at the end offset. A full XFS creates no file.
// The new name is durable before the batches are cut, so that no crash loses the end offset. mu is held.
func (l *Log) reuseActive() error {
	old, end := l.active.seg, l.EndOffset()
	if err := l.dir.Sync(); err != nil { // no earlier segment may come back
		return err
	}
	l.truncations.Add(1)
	old.view.Store(old.viewOf(l.active.file).Cut(0))
	old.retire()
	for _, suffix := range logfile.SegmentSuffixes {
		err := l.dir.FS.Rename(l.dir.Path(old.name(suffix)), l.dir.Path(logfile.Name(end, suffix)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := l.dir.Sync(); err != nil {
		return err
	}
	if err := cutDurably(l.active.file, 0); err != nil {
		return err
	}
	next, err := l.createSegment(end, l.config.Load())
	if err != nil {
		return err
	}
	l.active.release()
	l.active.begin(next)
	l.segments.Store([]*Segment{next.seg})
	l.trust.setSynced(end)
	if err := l.producers.RemoveSnapshots(func(o Offset) bool { return o < end }); err != nil {
		return err
	}
	return l.producers.TakeSnapshot(false)
}

// deletedFiles collects the files that were renamed to .deleted, and the errors of renaming.
type deletedFiles struct {
	dir   *logfile.Dir
	names []string
	err   error
}

// rename adds the .deleted suffix to a file, if it exists. If the disk has no room for the new name, it removes the file at once.
func (d *deletedFiles) rename(name string) {
	err := d.dir.FS.Rename(d.dir.Path(name), d.dir.Path(name+logfile.DeletedSuffix))
	switch {
	case err == nil:
		d.names = append(d.names, name+logfile.DeletedSuffix)
	case vfs.Exhausted(err):
		d.err = errors.Join(d.err, d.dir.Remove(name))
	case !errors.Is(err, fs.ErrNotExist):
		d.err = errors.Join(d.err, err)
	}
}

// unlinkLater is the goroutine that removes .deleted files when they are due, until none is left or the log closes.
func (l *Log) unlinkLater(quit <-chan struct{}) {
	for {
		d, ok := l.deletions.first()
		if !ok {
			if l.background.Ended("delete", func() bool { _, ok := l.deletions.first(); return !ok }) {
				return
			}
			continue
		}
		select {
		case <-quit:
			return // OpenLog removes the rest
		case <-time.After(time.Until(d.at)):
		}
		for _, name := range d.names {
			if err := l.removeUnused(name); err != nil {
				l.event(EventDeleteSegment, -1, "%s could not be removed and stays until the next start: %v", name, err)
			}
		}
		l.deletions.pop()
	}
}

// removeUnused removes a file that is no segment any longer. During an erasure, the target of a link goes first.
func (l *Log) removeUnused(name string) error {
	if logfile.HasRecords(name) && l.FilterPending() {
		if err := l.dir.RemoveTarget(name); err != nil {
			return err
		}
	}
	if err := vfs.RemoveInSteps(l.dir.FS, l.dir.Path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// deleteDelayMsMax caps file.delete.delay.ms at a year, so that it fits a time.Duration.
const deleteDelayMsMax = 365 * 24 * 3600 * 1000

// deleteLater schedules files to be unlinked after file.delete.delay.ms, or at the next start. With retention.exact
// there is no delay; readers do not need one (I7).
func (l *Log) deleteLater(names []string) {
	cfg := l.config.Load()
	delay := time.Duration(min(cfg.FileDeleteDelayMs, deleteDelayMsMax)) * time.Millisecond
	if cfg.Exact() {
		delay = 0
	}
	l.expireJournal()
	l.deletions.add(deletion{time.Now().Add(delay), names})
	l.background.Start("delete", l.unlinkLater)
}

// deleteOldest deletes one of the oldest segments for each cause. onlyCopies means that their records stay in remote storage. Otherwise
// they lie below the log start offset. The files are locked.
func (l *Log) deleteOldest(causes []string, onlyCopies bool) (int, error) {
	segs, n := l.list(), len(causes)
	if err := l.unlist(segs[:n]); err != nil {
		return 0, err
	}
	for i, cause := range causes {
		l.event(EventDeleteSegment, segs[i].base, "%s, %s: %s", segs[i].FileName(), units.FormatSize(segs[i].size.Load()), cause)
	}
	if active := l.active.seg; !l.active.nameSynced {
		// The active segment's name must be durable before older ones are removed. Otherwise a crash could lose the end
		// offset.
		if err := l.unlocked(l.dir.Sync); err != nil {
			return 0, l.dirSyncError(err)
		}
		if l.active.seg == active {
			l.active.nameSynced = true
		}
	}
	segs = l.list() // with those that rolls have added
	deleted := 0
	err := l.replaceSegments(segs[:n], func() (err error) {
		deleted = n
		switch {
		case onlyCopies, l.metadata && n < len(segs): // no stored start offset hides these segments if they come back
			deleted, err = l.discardInOrder(n)
			return err
		case n == len(segs):
			return l.discardAll()
		}
		l.segments.Store(segs[n:len(segs):len(segs)])
		return l.discard(segs[:n])
	})
	return deleted, err
}

// discardInOrder keeps a power loss from bringing back a segment without its successor: readers would skip the hole. keeps I41
func (l *Log) discardInOrder(n int) (int, error) {
	for i := range n {
		if err := l.unlocked(l.dir.Sync); err != nil {
			return i, l.dirSyncError(err)
		}
		segs := l.list()
		l.segments.Store(segs[1:len(segs):len(segs)])
		if err := l.discard(segs[:1]); err != nil {
			return i, l.fail(err) // later deletions would pass the file that is left
		}
	}
	return n, nil
}

// expireJournal follows the deletion of records, which the journal may still have.
func (l *Log) expireJournal() {
	if j := l.journal(); j != nil {
		j.Expire(l.partition)
	}
}
