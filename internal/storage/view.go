package storage

import (
	"errors"
	"io/fs"
	"sort"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// LogSegments returns the current segments, ascending. The caller must not change the slice.
func (l *Log) LogSegments() []*Segment { return l.list() }

// SegmentAt returns the index of the last segment that begins at or below offset, or 0.
func SegmentAt(segs []*Segment, offset Offset) int {
	return max(sort.Search(len(segs), func(i int) bool { return segs[i].base > offset })-1, 0)
}

// WithSegments calls read with the current segments, and again with newer ones whenever it returns ErrSegmentGone.
func (l *Log) WithSegments(read func([]*Segment) error) error {
	for range listRetries {
		if err := read(l.list()); !errors.Is(err, ErrSegmentGone) {
			return err
		}
		if err := l.readable(); err != nil {
			return err
		}
	}
	return &FailedError{l.partition, ErrSegmentGone}
}

// A View is the segments of a log at one moment (I15). It holds no file and no lock.
type View struct {
	Segments []*Segment // ascending; the last one was active

	log         *Log
	end         Offset
	activeBytes int64
	truncations uint64
}

// View returns an error if the log has failed or is closed.
func (l *Log) View() (View, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view()
}

// view is View with mu held.
func (l *Log) view() (View, error) {
	segs := l.list()
	return View{segs, l, l.EndOffset(), segs[len(segs)-1].Size(), l.truncations.Load()}, l.usable()
}

// Extent returns the bytes that a segment had in the view, and the offset below which their batches lie.
func (v View) Extent(s *Segment) (bytes int64, end Offset) {
	if next := SegmentAt(v.Segments, s.base) + 1; next < len(v.Segments) {
		return s.Size(), v.Segments[next].base
	}
	return v.activeBytes, v.end
}

// Truncated reports whether a truncation has begun since the view was taken. What was read through it may then be void.
func (v View) Truncated() bool { return v.log.truncations.Load() != v.truncations }

// A Locked is a log during WithLock.
type Locked struct{ View }

// WithLock calls do while the log cannot change (I17). It fails without calling do if the log has failed or is closed.
// Appends wait meanwhile, so do must be brief, and must not fsync. Of the Log, it may call only methods that read offsets, epochs, the
// config or segments. While a method of Locked waits for an fsync, the log may get appends, rolls and a higher start offset.
func (l *Log) WithLock(do func(Locked) error) error {
	l.lockFiles()
	defer l.unlockFiles()
	v, err := l.view()
	if err != nil {
		return err
	}
	return do(Locked{v})
}

// RaiseStart moves the log start offset up to start, and reports an EventLogStart with cause. If the log's limits do not permit that
// yet, it only proposes it.
func (h Locked) RaiseStart(start Offset, cause string) error { return h.log.requestStart(start, cause) }

// ProducerSnapshot returns the content of the producer snapshot at an offset, or nothing if the log has none there.
func (h Locked) ProducerSnapshot(offset Offset) ([]byte, error) {
	b, err := vfs.ReadFile(h.log.dir.FS, h.log.dir.Path(logfile.Name(offset, logfile.SnapshotSuffix)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}
