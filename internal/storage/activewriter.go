package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An activeWriter writes the files of a log's last segment: its batches, its indexes, its headroom, and the partition mark that
// names its first batch. Its methods need the log's lock. They never fail the log: the caller classifies their errors.
type activeWriter struct {
	*segmentContext
	activeSegment // replaced by begin

	partition int32
	headroom  headroom
	keepsMark bool // the log has a partition mark
	mark      logfile.PartitionMark
}

// An activeSegment is the append state of the last segment.
type activeSegment struct {
	seg          *Segment
	file         vfs.File   // held open; nil in a cleanly closed log until activeWriter.open
	indexes      *index.Set // likewise
	allocatedTo  int64      // the position up to which the file is known to have blocks; see Headroom
	sinceIndex   int64      // bytes since the last index entry
	firstTime    int64      // the first batch's max timestamp, from which segment.ms counts
	hasFirstTime bool
	opened       int64 // ms; when it was created, or opened
	jitterMs     int64
	nameSynced   bool // its directory entry is fsynced
}

// begin makes next the active segment. Its file must be open, and its indexes ready for appends.
func (w *activeWriter) begin(next activeSegment) {
	cfg := w.config.Load()
	next.opened = nowMs()
	if limit := min(cfg.SegmentJitterMs, cfg.SegmentMs); limit > 0 {
		next.jitterMs = rand.Int64N(limit)
	}
	next.seg.mu.Lock()
	next.seg.modified = 0 // appends change it
	next.seg.mu.Unlock()
	w.activeSegment = next
}

// close lets go of the file and the indexes of an intact active segment, so that a log without appends needs no
// descriptor and little memory.
func (w *activeWriter) close() {
	w.release()
	w.indexes = nil
	w.seg.idx.Store(nil)
	w.seg.ring.Store(&noBatches)
}

// open undoes close, if necessary.
func (w *activeWriter) open() error {
	if w.file != nil {
		return nil
	}
	x, err := w.seg.indexes()
	if err == nil {
		err = x.Activate()
	}
	if err == nil {
		w.file, err = w.seg.Acquire()
	}
	if err != nil {
		return err
	}
	w.indexes = x
	w.seg.ring.Store(new(tailRing))
	return nil
}

// release releases the active segment's file, if it is held.
func (w *activeWriter) release() {
	if w.file != nil {
		w.seg.Release()
		w.file = nil
	}
}

// continueIn replaces the segment by another, whose file the caller has acquired, and keeps the rest of the append state.
func (w *activeWriter) continueIn(s *Segment, f vfs.File) {
	w.release()
	w.seg, w.file = s, f
}

// abandon leaves the writer without a segment until the next begin.
func (w *activeWriter) abandon() {
	w.release()
	w.activeSegment = activeSegment{}
}

// write writes at pos, the end of the segment. It undoes a failed write by truncating. If that fails too, intact is false.
func (w *activeWriter) write(b []byte, pos int64) (intact bool, _ error) {
	if pos == 0 {
		if err := w.markFirstBatch(b); err != nil {
			return true, err
		}
	}
	n, err := w.file.WriteAt(b, pos)
	if err == nil && n == len(b) {
		return true, nil
	}
	if vfs.NoDescriptor(err) { // the file cache could not reopen the file
		return true, err
	}
	if err == nil {
		err = fmt.Errorf("%s: %d of %d bytes were written", w.seg.FileName(), n, len(b))
	}
	w.allocatedTo = 0
	cut := vfs.File.Truncate
	if first, err := record.EntrySize(b); err == nil && int64(n) >= first { // a follower wrote whole batches
		cut = cutDurably
		forAppend.Begin()
		defer forAppend.End()
	}
	if undo := cut(w.file, pos); undo != nil {
		return false, errors.Join(err, undo)
	}
	return true, err
}

// index records a written batch's timestamp and position, and adds index entries if they are due.
func (w *activeWriter) index(b batchfile.Location, maxTime int64, cfg *Config) {
	w.seg.observe(maxTime, b.Last)
	if b.Pos == 0 {
		w.firstTime, w.hasFirstTime = maxTime, true
	}
	if w.sinceIndex > int64(cfg.IndexInterval) && !w.indexes.OffsetsFull() {
		largest, _ := w.seg.largestSoFar()
		w.indexes.Append(b.Last, b.Pos, largest)
		w.sinceIndex = 0
	}
	w.sinceIndex += b.Size
	base := int64(w.seg.base)
	w.seg.ring.Load().add(int64(b.First)-base, int64(b.Last)-base, b.Pos, b.Size)
}

// finish completes the active segment's indexes, and trims its preallocated files.
func (w *activeWriter) finish(sync bool) error {
	if w.file == nil { // it is as the last clean shutdown left it
		return nil
	}
	largest, _ := w.seg.largestSoFar()
	w.indexes.AppendTime(largest)
	if err := w.indexes.Finish(sync); err != nil {
		return err
	}
	size, err := w.file.Size()
	if err != nil {
		return err
	}
	if want := w.seg.size.Load(); size > want {
		w.seg.needsSync.Store(true)
		if err := w.file.Truncate(want); err != nil {
			return err
		}
		if sync {
			return w.file.Sync()
		}
	}
	return nil
}

// age returns the active segment's age for segment.ms: from its first batch's timestamp to maxTime, or by the
// clock if that batch has no timestamp.
func (w *activeWriter) age(maxTime int64) (int64, error) {
	if !w.hasFirstTime {
		scan := batchfile.ScanHeaders(w.file, 0, w.seg.size.Load(), batchfile.LocateChunk)
		defer scan.Close()
		if !scan.Next() {
			return 0, scan.Err // a read or a scrub reports a malformed batch, and its repair rolls the segment
		}
		w.firstTime, w.hasFirstTime = scan.Header.MaxTimestamp(), true
	}
	if w.firstTime >= 0 {
		return maxTime - w.firstTime, nil
	}
	return nowMs() - w.opened, nil
}

// rollCause returns why n more bytes, with this max timestamp and last offset, need a new segment, or "".
func (w *activeWriter) rollCause(n int64, maxTime int64, last Offset, cfg *Config) (string, error) {
	size := w.seg.size.Load()
	if size > int64(cfg.SegmentBytes)-n {
		return fmt.Sprintf("segment.bytes %d would be exceeded: %d bytes and %d more", cfg.SegmentBytes, size, n), nil
	}
	if size > 0 {
		limit := cfg.SegmentMs
		if cfg.Compact {
			limit = min(limit, cfg.MaxCompactionLagMs)
		}
		waited, err := w.age(maxTime)
		if err != nil {
			return "", err
		}
		if waited > limit-w.jitterMs {
			setting, less := "segment.ms", ""
			if limit < cfg.SegmentMs {
				setting = "max.compaction.lag.ms"
			}
			if w.jitterMs > 0 {
				less = ", less " + units.FormatAge(w.jitterMs) + " of jitter"
			}
			return fmt.Sprintf("%s is %s%s, and the segment spans more", setting, units.FormatAge(limit), less), nil
		}
		if cfg.Exact() {
			if cause := exactRollCause(waited, maxTime, cfg); cause != "" {
				return cause, nil
			}
		}
	}
	switch {
	case w.indexes.OffsetsFull():
		return fmt.Sprintf("segment.index.bytes %d is reached by the offset index", cfg.IndexBytesMax), nil
	case w.indexes.TimesFull():
		return fmt.Sprintf("segment.index.bytes %d is reached by the time index", cfg.IndexBytesMax), nil
	case last-w.seg.base >= index.DeltaLimit:
		return fmt.Sprintf("offset %d is too far from the base", last), nil
	}
	return "", nil
}
