package storage

import (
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

// indexesOf returns a segment's indexes. Those of a closed segment are read and checked when they are first wanted, and built
// again from the .log file when they are missing or cannot be right (I4).
func (l *Log) indexesOf(s *Segment) (*index.Set, error) {
	if x := s.idx.Load(); x != nil {
		return x, nil
	}
	l.indexMu.Lock()
	defer l.indexMu.Unlock()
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
	x, err := l.loadIndexes(s)
	if logfile.NeedsRebuild(err) {
		x, _, err = l.rebuildIndexes(s, f, err)
	}
	if err != nil {
		return nil, err
	}
	s.idx.Store(x)
	return x, nil
}

// loadIndexes reads a segment's index files and believes them, or returns damage. The largest timestamp is noted.
func (l *Log) loadIndexes(s *Segment) (*index.Set, error) {
	cfg := l.config.Load()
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
func (l *Log) rebuildIndexes(s *Segment, f vfs.File, cause error) (*index.Set, batchfile.Scanner, error) {
	b := newIndexBuilder(s, l.config.Load())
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
		l.event("rebuild-index", s.base, "%v: rebuilt from %s", cause, s.name(logfile.LogSuffix))
	}
	if err := x.Finish(true); err != nil && !vfs.Exhausted(err) {
		return nil, scan, err
	}
	return x, scan, nil
}

// largestTime is the greatest timestamp in a segment and the last offset of the batch that has it; (-1, base) if no record has one.
func (l *Log) largestTime(s *Segment) (index.TimeEntry, error) {
	if e, known := s.largestSoFar(); known {
		return e, nil
	}
	if _, err := l.indexesOf(s); err != nil {
		return index.TimeEntry{}, err
	}
	e, _ := s.largestSoFar()
	return e, nil
}

// LargestTimestamp is the greatest timestamp in a segment, or its file's time when no record has one.
func (l *Log) LargestTimestamp(s *Segment) (int64, error) {
	e, err := l.largestTime(s)
	if err != nil || e.Timestamp >= 0 {
		return e.Timestamp, err
	}
	return s.LastModified()
}
