package storage

import (
	"errors"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
)

// Headroom lets the metadata log grow on a full disk, where it must store the deletions that free space (I39).
// The zero value is none.
type Headroom struct {
	// Bytes is how much the active segment preallocates beyond its end. No other program can take those blocks.
	Bytes int64
	// Borrow frees n bytes of the disk if it can. It is called with the log locked, for a write that has found no space. May be nil.
	Borrow func(n int64) (freed bool)
}

// headroomSteps is the number of parts in which headroom is allocated, so that a nearly full disk gives what it has.
const headroomSteps = 16

// A headroom is the state of a log's Headroom. Bytes is guarded by the log's mu.
type headroom struct {
	Headroom
	exhausted atomic.Bool // the last write found no space
}

// HeadroomExhausted reports whether the last write to a log with Headroom found no space.
func (l *Log) HeadroomExhausted() bool { return l.active.headroom.exhausted.Load() }

// RenewHeadroom allocates what a full disk has refused earlier. It leaves a busy log alone, whose append does the same.
func (l *Log) RenewHeadroom() {
	if !l.appendMu.TryLock() {
		return
	}
	l.mu.Lock()
	defer l.unlock()
	l.allocateHeadroom()
}

// allocateHeadroom leaves a failed or closed log alone. mu is held.
func (l *Log) allocateHeadroom() {
	if l.usable() == nil {
		l.active.allocateHeadroom()
	}
}

// allocateHeadroom takes as much as the disk has.
func (w *activeWriter) allocateHeadroom() {
	step := w.headroom.Bytes / headroomSteps
	if step == 0 || w.file == nil {
		return
	}
	size := w.seg.size.Load()
	w.allocatedTo = max(w.allocatedTo, size)
	for w.allocatedTo+step <= size+w.headroom.Bytes {
		err := vfs.Preallocate(w.file, w.allocatedTo, step)
		if vfs.Exhausted(err) {
			return
		}
		if err != nil {
			if !errors.Is(err, errors.ErrUnsupported) {
				w.event(EventRecover, -1, "no space is preallocated for a full disk until the next start: %v", err)
			}
			w.headroom.Bytes = 0
			return
		}
		w.allocatedTo += step
	}
}

// writeWithHeadroom is write for a log that may have Headroom. mu is held.
func (l *Log) writeWithHeadroom(b []byte, pos int64) error {
	defer l.allocateHeadroom()
	for {
		err := l.write(b, pos)
		if !lacksSpace(err) || l.active.headroom.Borrow == nil || !l.active.headroom.Borrow(int64(len(b))) {
			l.active.headroom.exhausted.Store(lacksSpace(err))
			return err
		}
	}
}

// rollMetadata is roll, but lets the segment grow while the disk has no space for the next one and its headroom. mu is held.
func (l *Log) rollMetadata(base Offset, cause string) error {
	if l.active.headroom.Bytes > 0 {
		// A volume of unknown size is no reason to wait. The log directory reports the error.
		if usage, err := l.dir.FS.Usage(l.Dir()); err == nil && usage.Known() && usage.Usable < 2*l.active.headroom.Bytes {
			return nil
		}
	}
	old := l.active.activeSegment
	if _, err := old.seg.Acquire(); err != nil {
		return l.diskError(err)
	}
	defer old.seg.Release()
	switch err := l.roll(base, cause); {
	case lacksSpace(err):
		return nil
	case err != nil, old.allocatedTo == 0, old.seg == l.active.seg:
		return err
	}
	return l.diskError(old.file.Truncate(old.seg.size.Load())) // frees the headroom of the closed segment
}
