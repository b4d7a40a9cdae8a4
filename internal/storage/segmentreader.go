package storage

import (
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
)

// A SegmentReader reads one segment's .log file and indexes (I16). Close it after use.
type SegmentReader struct {
	segment *Segment
	file    *vfs.View
}

// Open returns ErrSegmentGone if the segment's file is no longer available.
func (s *Segment) Open() (SegmentReader, error) {
	f, err := s.Acquire()
	if err != nil {
		return SegmentReader{}, err
	}
	return SegmentReader{s, s.viewOf(f)}, nil
}

// Close releases the file.
func (r SegmentReader) Close() { r.segment.Release() }

// ReadAt fails with vfs.ErrTruncated for bytes that a truncation removed after Open.
func (r SegmentReader) ReadAt(p []byte, pos int64) (int, error) { return r.file.ReadAt(p, pos) }

// ModTime returns when the file was last written.
func (r SegmentReader) ModTime() (time.Time, error) { return r.file.ModTime() }

// Locate finds the first batch that ends at or after offset. ok is false if the segment has none.
func (r SegmentReader) Locate(offset Offset) (b batchfile.Location, ok bool, err error) {
	return r.segment.locate(r.file.File, offset, r.segment.Size())
}

// A SegmentIndex searches a segment's offset and time index. See index.Set.
type SegmentIndex interface {
	Lookup(Offset) (e index.OffsetEntry, indexed bool, err error)
	UpperBound(pos int64, limit Offset) (Offset, error)
	TraceLookup(Offset) (index.Trace, error)
	TraceLookupTime(ms int64) (index.Trace, error)
}

// Index returns the segment's indexes, which it loads or rebuilds if necessary (I4).
func (r SegmentReader) Index() (SegmentIndex, error) { return r.segment.indexes() }
