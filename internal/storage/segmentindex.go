package storage

import (
	"errors"
	"io"
	"math"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	// segmentBytesLimit is the largest .log file that there can be.
	segmentBytesLimit = math.MaxInt32
)

// indexes returns a segment's indexes. Those of a closed segment are read and checked when they are first wanted, and built
// again from the .log file when they are missing or cannot be right (I4).
func (s *Segment) indexes() (*index.Set, error) {
	if x := s.idx.Load(); x != nil {
		return x, nil
	}
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if x := s.idx.Load(); x != nil {
		return x, nil
	}
	if s.Gone() { // the files of its name may be another's by now
		return nil, ErrSegmentGone
	}
	f, err := s.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.Release()
	x, err := s.loadIndexes()
	if logfile.NeedsRebuild(err) {
		x, _, err = s.rebuildIndexes(f, err)
	}
	if err != nil {
		return nil, err
	}
	s.idx.Store(x)
	return x, nil
}

// loadIndexes reads a segment's index files and believes them, or returns damage. The largest timestamp is noted.
func (s *Segment) loadIndexes() (*index.Set, error) {
	cfg := s.config.Load()
	x, err := index.Load(s.at, s.base, s.size.Load(), cfg.IndexBytesMax, cfg.IndexInterval)
	if err != nil {
		return nil, err
	}
	largest, _ := x.LastTime()
	s.setLargest(largest)
	return x, nil
}

func newIndexBuilder(s *Segment, cfg *Config) *index.Builder {
	return index.NewBuilder(s.at, s.base, cfg.IndexBytesMax, cfg.IndexInterval)
}

// rebuildIndexes makes both indexes of a segment from its headers, and writes them; a full disk leaves them in memory. It
// returns what the scan saw last, too: its fault, if the .log does not end with a whole entry.
func (s *Segment) rebuildIndexes(f vfs.File, cause error) (*index.Set, batchfile.Scanner, error) {
	b := newIndexBuilder(s, s.config.Load())
	scan := batchfile.ScanHeaders(f, 0, s.size.Load(), logfile.ScanChunk)
	defer scan.Close()
	for scan.Next() {
		b.Add(scan.Pos, scan.Size, scan.Last, scan.Header.MaxTimestamp())
	}
	if scan.Err != nil {
		return nil, scan, scan.Err
	}
	x, largest := b.Finish()
	s.setLargest(largest)
	if !x.ConfirmEmpty(cause) {
		s.event("rebuild-index", s.base, "%v: rebuilt from %s", cause, s.name(logfile.LogSuffix))
	}
	if err := x.Finish(true); err != nil && !vfs.Exhausted(err) {
		return nil, scan, err
	}
	return x, scan, nil
}

// largestTime is the greatest timestamp in a segment and the last offset of the batch that has it; (-1, base) if no record has one.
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

// LargestTimestamp is the greatest timestamp in a segment, or its file's time when no record has one.
func (s *Segment) LargestTimestamp() (int64, error) {
	e, err := s.largestTime()
	if err != nil || e.Timestamp >= 0 {
		return e.Timestamp, err
	}
	return s.LastModified()
}

// upperBound is the offset of the first index entry at or beyond pos, or otherwise.
func (s *Segment) upperBound(pos int64, otherwise Offset) (Offset, error) {
	x, err := s.indexes()
	if err != nil {
		return 0, err
	}
	return x.UpperBound(pos, otherwise)
}

// locate finds the first batch whose last offset is not below target within the first size bytes of a segment. !ok: there is none.
// The most recent batches are remembered; for others it is the index and a scan of headers from there.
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
				return batchfile.Location{}, false, nil // it is not within size yet
			}
		}
	}
	for attempt := 0; ; attempt++ {
		x, err := s.indexes()
		if err != nil {
			return batchfile.Location{}, false, err
		}
		b, ok, err = s.locateByIndex(x, f, target, size)
		if !logfile.NeedsRebuild(err) || attempt > 0 {
			return b, ok, err
		}
		if err := s.distrust(x, f, err); err != nil {
			return batchfile.Location{}, false, err
		}
	}
}

func (s *Segment) locateByIndex(x *index.Set, f vfs.File, target Offset, size int64) (batchfile.Location, bool, error) {
	last, indexed, err := x.Lookup(target)
	if err != nil {
		return batchfile.Location{}, false, err
	}
	from := int64(last.Pos)
	scan := batchfile.ScanHeaders(f, from, size, batchfile.LocateChunk)
	defer scan.Close()
	for first := true; scan.Next(); first = false {
		if first && indexed && scan.Last != last.Offset {
			return batchfile.Location{}, false, logfile.Malformed("%s: entry (%d, %d) points to the batch of offset %d", s.name(logfile.IndexSuffix), last.Offset-s.base, last.Pos, scan.Last)
		}
		if scan.Last >= target {
			return scan.Location, true, nil
		}
	}
	if indexed && scan.NextPos == from && from < size && scan.Err == nil {
		return batchfile.Location{}, false, logfile.Malformed("%s: entry (%d, %d) points to no batch", s.name(logfile.IndexSuffix), last.Offset-s.base, last.Pos)
	}
	if errors.Is(scan.Err, io.ErrUnexpectedEOF) {
		return batchfile.Location{}, false, ErrSegmentGone // truncated under us
	}
	return batchfile.Location{}, false, scan.Err
}

// distrust replaces the indexes of a closed segment, which were found to be wrong, by new ones.
func (s *Segment) distrust(x *index.Set, f vfs.File, cause error) error {
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if s.idx.Load() != x {
		return nil
	}
	if s.Gone() { // compaction has put another in its place, and its indexes by the same names
		return ErrSegmentGone
	}
	if s.ring.Load() != nil {
		return cause // the active segment's are in memory, and ours
	}
	fresh, _, err := s.rebuildIndexes(f, cause)
	if err == nil {
		s.idx.Store(fresh)
	}
	return err
}

// largestAgain finds a segment's largest timestamp after a cut: that of the last time index entry, or of a batch after it.
func (s *Segment) largestAgain(x *index.Set, size int64) error {
	largest, _ := x.LastTime()
	e, _, err := x.Lookup(largest.Offset)
	if err != nil {
		return err
	}
	from := int64(e.Pos)
	scan := batchfile.ScanHeaders(s.desc.Held(), from, size, logfile.ScanChunk)
	defer scan.Close()
	for scan.Next() {
		if ms := scan.Header.MaxTimestamp(); ms > largest.Timestamp {
			largest = index.TimeEntry{Timestamp: ms, Offset: scan.Last}
		}
	}
	s.setLargest(largest)
	return scan.Err
}
