package storage

import (
	"errors"
	"io"
	"math"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	// segmentBytesLimit is the largest size of a .log file that an index can address.
	segmentBytesLimit = math.MaxInt32
)

// indexes returns the segment's indexes. A closed segment loads and checks them on first use, and rebuilds them from
// the .log file if they are missing or malformed (I4).
func (s *Segment) indexes() (*index.Set, error) {
	if x := s.idx.Load(); x != nil {
		return x, nil
	}
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if x := s.idx.Load(); x != nil {
		return x, nil
	}
	if s.Gone() { // its file names may belong to a compacted segment by now
		return nil, ErrSegmentGone
	}
	f, err := s.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.Release()
	x, err := s.loadIndexes()
	if err == nil {
		err = s.checkLastTime(x, f)
	}
	if logfile.NeedsRebuild(err) {
		x, _, err = s.rebuildIndexes(f, math.MaxInt64, err)
	} else if err == nil {
		err = s.checkLargest(x, f)
	}
	if err != nil {
		return nil, err
	}
	s.idx.Store(x)
	return x, nil
}

// loadIndexes reads and checks the index files, and records the largest timestamp. See index.Load for its errors.
func (s *Segment) loadIndexes() (*index.Set, error) {
	cfg := s.config.Load()
	x, err := index.Load(s.dir, s.base, s.size.Load(), cfg.IndexBytesMax, cfg.IndexInterval)
	if err != nil {
		return nil, err
	}
	largest, _ := x.LastTime()
	s.setLargest(largest)
	return x, nil
}

// checkLastTime compares the last entry of the time index with its batch. That entry dates the segment, and on a leader it decides
// when all replicas delete the records. A batch that is damaged itself says nothing.
func (s *Segment) checkLastTime(x *index.Set, f vfs.File) error {
	last, exists := x.LastTime()
	if !exists {
		return nil
	}
	from, _, err := x.Lookup(last.Offset)
	if err != nil {
		return err
	}
	c := batchfile.NewChecker(f, s.Size())
	defer c.Close()
	c.ReadAheadTo = int64(from.Pos) + batchfile.LocateChunk
	for pos := int64(from.Pos); pos < s.Size(); {
		h, b, fault := c.Header(pos)
		if fault != nil {
			break
		}
		if pos += b.Size; b.Last < last.Offset {
			continue
		}
		if ms := h.MaxTimestamp(); ms != last.Timestamp && c.CheckCRC(h, b) == nil && c.Err == nil {
			return logfile.Malformed("%s: the last entry has the time %d, and its batch has %d",
				s.name(logfile.TimeIndexSuffix), last.Timestamp, ms)
		}
		return c.Err
	}
	if c.Err != nil || s.Damaged() {
		return c.Err
	}
	return s.blameIndexes(f)
}

// blameIndexes is for indexes that lead to no batch. They are another file's, unless the segment is damaged.
func (s *Segment) blameIndexes(f vfs.File) error {
	scan := batchfile.ScanHeaders(f, 0, s.Size(), logfile.ScanChunk)
	defer scan.Close()
	for scan.Next() {
		s.observe(scan.Header.MaxTimestamp(), scan.Last)
	}
	if scan.Fault != nil || scan.Err != nil {
		s.scrubRequested.Store(true)
		return nil
	}
	return logfile.Malformed("%s: its last entry leads to no batch", s.name(logfile.TimeIndexSuffix))
}

// checkLargest raises the largest timestamp to that of the last batches. A time index that has lost its end is well-formed, and
// would let retention delete the segment early.
func (s *Segment) checkLargest(x *index.Set, f vfs.File) error {
	last, _ := x.LastOffset()
	scan := batchfile.ScanHeaders(f, int64(last.Pos), s.size.Load(), batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() {
		s.observe(scan.Header.MaxTimestamp(), scan.Last)
	}
	if errors.Is(scan.Err, io.ErrUnexpectedEOF) || errors.Is(scan.Err, syscall.EIO) { // a damaged segment must still roll
		s.scrubRequested.Store(true)
		return nil
	}
	return scan.Err
}

func newIndexBuilder(s *Segment, cfg *Config) *index.Builder {
	return index.NewBuilder(s.dir, s.base, cfg.IndexBytesMax, cfg.IndexInterval)
}

// rebuildIndexes builds both indexes from the batch headers and writes them. On a full disk they stay in memory. It
// also returns the finished scan, whose Fault is set if the file does not end with a whole batch.
// A fault before the offset end is damage. It hides the later timestamps, so the segment is dated no earlier than its last write.
func (s *Segment) rebuildIndexes(f vfs.File, end Offset, cause error) (*index.Set, batchfile.Scanner, error) {
	b := newIndexBuilder(s, s.config.Load())
	scan := batchfile.ScanHeaders(f, 0, s.size.Load(), logfile.ScanChunk)
	defer scan.Close()
	next := s.base
	for scan.Next() {
		b.Add(scan.Pos, scan.Size, scan.Last, scan.Header.MaxTimestamp())
		next = scan.Last + 1
	}
	if scan.Err != nil {
		return nil, scan, scan.Err
	}
	if scan.Fault != nil && next > s.base && next < end {
		modified, err := s.LastModified()
		if err != nil {
			return nil, scan, err
		}
		b.Observe(next-1, modified)
	}
	x, largest := b.Finish()
	s.setLargest(largest)
	if !x.ConfirmEmpty(cause) {
		s.event(EventRebuildIndex, s.base, "%v: rebuilt from %s", cause, s.FileName())
	}
	forRepair.Begin()
	defer forRepair.End()
	if err := x.Finish(true); err != nil && !vfs.Exhausted(err) {
		return nil, scan, err
	}
	return x, scan, nil
}

// largestTime returns the largest timestamp and its batch's last offset, or (-1, base) if there is
// none.
func (s *Segment) largestTime() (index.TimeEntry, error) {
	if e, known := s.largestSoFar(); known {
		return e, nil
	}
	if _, err := s.indexes(); err != nil {
		return index.TimeEntry{}, err
	}
	e, _ := s.largestSoFar()
	return e, nil
}

// LargestTimestamp returns the segment's largest timestamp, or its file's modification time if no record has one.
// With retention.exact it is at most a step after that time, for batches that dateByAppend has not seen.
func (s *Segment) LargestTimestamp() (int64, error) {
	e, err := s.largestTime()
	cfg := s.config.Load()
	if err != nil || e.Timestamp >= 0 && !cfg.Exact() {
		return e.Timestamp, err
	}
	modified, err := s.LastModified()
	if err != nil || e.Timestamp < 0 {
		return modified, err
	}
	return min(e.Timestamp, modified+cfg.ExactStepMs()), nil
}

// upperBound returns an offset, at most limit, that is above those of the batches that begin before pos. The index proposes it, and the
// batches must confirm it: with one that is too low, a consumer would not learn of an aborted transaction.
func (s *Segment) upperBound(f vfs.File, pos, size int64, limit Offset) (Offset, error) {
	x, err := s.indexes()
	if err != nil {
		return 0, err
	}
	bound, err := x.UpperBound(pos, limit)
	if logfile.NeedsRebuild(err) {
		return limit, s.replaceIndexes(x, f, err)
	}
	if err != nil || bound == limit {
		return limit, err
	}
	b, found, err := s.locate(f, bound, size)
	if err != nil || !found || b.Pos < pos {
		return limit, err
	}
	return bound, nil
}

// timeSearchStart returns an offset of the segment before which no record reaches the time ms.
func (s *Segment) timeSearchStart(f vfs.File, ms int64) (Offset, error) {
	x, err := s.indexes()
	if err != nil {
		return 0, err
	}
	from, err := x.LookupTime(ms)
	if logfile.NeedsRebuild(err) {
		return s.base, s.replaceIndexes(x, f, err)
	}
	return from, err
}

// locate finds the first batch that ends at or after target, within the first size bytes. ok is false if there is none.
// It tries the tail ring, and then the index and a scan of headers.
func (s *Segment) locate(f vfs.File, target Offset, size int64) (b batchfile.Location, ok bool, err error) {
	if target >= s.base {
		if r := s.ring.Load(); r != nil {
			b, ok, past := r.find(int64(target - s.base))
			if ok && b.Pos+b.Size <= size {
				b.First += s.base
				b.Last += s.base
				return b, true, nil
			}
			if past || ok {
				return batchfile.Location{}, false, nil // the batch is not published yet
			}
		}
	}
	x, err := s.indexes()
	if err != nil {
		return batchfile.Location{}, false, err
	}
	entry, indexed, err := x.Lookup(target)
	if err == nil {
		b, ok, err = s.locateFrom(entry, indexed, f, target, size)
	}
	if !logfile.NeedsRebuild(err) {
		return b, ok, err
	}
	if err := s.replaceIndexes(x, f, err); err != nil {
		return batchfile.Location{}, false, err
	}
	return s.locateFrom(index.OffsetEntry{}, false, f, target, size)
}

// locateFrom scans from an entry of the index, or from the beginning of the file.
func (s *Segment) locateFrom(
	last index.OffsetEntry, indexed bool, f vfs.File, target Offset, size int64,
) (batchfile.Location, bool, error) {
	from := int64(last.Pos)
	scan := batchfile.ScanHeaders(f, from, size, batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() {
		if scan.Pos == from && indexed && scan.Last != last.Offset {
			return batchfile.Location{}, false, logfile.Malformed("%s: entry (%d, %d) points to the batch of offset %d",
				s.name(logfile.IndexSuffix), last.Offset-s.base, last.Pos, scan.Last)
		}
		if scan.Last >= target {
			return scan.Location, true, nil
		}
	}
	if indexed && scan.NextPos == from && from < size && scan.Err == nil {
		return batchfile.Location{}, false, logfile.Malformed("%s: entry (%d, %d) points to no batch",
			s.name(logfile.IndexSuffix), last.Offset-s.base, last.Pos)
	}
	if errors.Is(scan.Err, io.ErrUnexpectedEOF) {
		return batchfile.Location{}, false, ErrSegmentGone // truncated meanwhile
	}
	return batchfile.Location{}, false, scan.Err
}

// replaceIndexes rebuilds the indexes x of a closed segment, after a lookup found them wrong. If the batches may be what is
// wrong, the indexes stay: only they can find the batches after the damage.
func (s *Segment) replaceIndexes(x *index.Set, f vfs.File, cause error) error {
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if s.idx.Load() != x {
		return nil
	}
	if s.Gone() { // its file names may belong to a compacted segment by now
		return ErrSegmentGone
	}
	// Appends extend the active segment's indexes, and a swap renames those of its segments.
	if s.ring.Load() != nil || s.replacing.Load() || s.Damaged() {
		return nil
	}
	ordered, next := true, s.base
	fault, err := eachHeader(s, logfile.ScanChunk, func(scan *batchfile.Scanner) bool {
		ordered, next = scan.First >= next, scan.Last+1
		return ordered
	})
	if err != nil || fault != nil || !ordered {
		return err
	}
	fresh, _, err := s.rebuildIndexes(f, math.MaxInt64, cause)
	if err == nil {
		s.idx.Store(fresh)
	}
	return err
}

// recomputeLargest finds the largest timestamp after a truncation: in the last time index entry, or in a later batch.
func (s *Segment) recomputeLargest(x *index.Set, size int64) error {
	largest, _ := x.LastTime()
	e, _, err := x.Lookup(largest.Offset)
	if err != nil {
		return err
	}
	from := int64(e.Pos)
	scan := batchfile.ScanHeaders(s.file.Held(), from, size, logfile.ScanChunk)
	defer scan.Close()
	for scan.Next() {
		if ms := scan.Header.MaxTimestamp(); ms > largest.Timestamp {
			largest = index.TimeEntry{Timestamp: ms, Offset: scan.Last}
		}
	}
	s.setLargest(largest)
	return scan.Err
}
