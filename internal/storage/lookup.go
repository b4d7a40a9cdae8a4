package storage

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A TimestampOffset is the result of a lookup by time.
type TimestampOffset struct {
	Offset      Offset
	Timestamp   int64
	LeaderEpoch Epoch // -1 unknown
}

// NoOffset is the result of a lookup by time that found no record.
var NoOffset = TimestampOffset{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// OffsetForTime finds the first record at or after ms, not below the log start. Transaction markers are records here.
func (l *Log) OffsetForTime(ms int64) (TimestampOffset, error) {
	return l.OffsetForTimeBy(l.RemoteLookupDeadline(time.Now()), ms)
}

// OffsetForTimeBy is OffsetForTime that waits for remote storage until a deadline.
func (l *Log) OffsetForTimeBy(deadline time.Time, ms int64) (TimestampOffset, error) {
	return l.lookup(func(segs []*Segment) (TimestampOffset, error) {
		start := l.StartOffset()
		if start < segs[0].base && l.Tiered() {
			tier, err := l.remote.tierFor(start)
			if err != nil {
				return NoOffset, err
			}
			if found, err := tier.OffsetForTime(deadline, start, segs[0].base, ms); err != nil || found.Offset >= 0 {
				return found, err
			}
		}
		for _, s := range segs {
			if s.Damaged() { // it may have the record
				return NoOffset, &CorruptError{l.partition, s.FileName(), 0, s.base - 1, errAwaitsRepair}
			}
			if e, err := s.largestForLookup(); err != nil {
				return NoOffset, err
			} else if e.Timestamp >= 0 && e.Timestamp < ms {
				continue
			}
			t, err := s.LargestTimestamp()
			if err != nil {
				return NoOffset, err
			}
			if t < ms {
				continue
			}
			found, err := l.timeInSegment(s, ms, start)
			if err != nil || found.Offset >= 0 {
				return found, err
			}
		}
		return NoOffset, nil
	})
}

// OffsetOfMaxTimestamp finds the first record with the greatest time. As in Kafka, it looks at neither the log start
// nor remote segments.
func (l *Log) OffsetOfMaxTimestamp() (TimestampOffset, error) {
	return l.lookup(func(segs []*Segment) (TimestampOffset, error) {
		var newest *Segment
		var largest index.TimeEntry
		for _, s := range segs {
			e, err := s.largestForLookup()
			if err != nil {
				return NoOffset, err
			}
			if newest == nil || e.Timestamp > largest.Timestamp {
				newest, largest = s, e
			}
		}
		f, err := newest.Acquire()
		if err != nil {
			return NoOffset, err
		}
		defer newest.Release()
		b, ok, err := newest.locate(f, largest.Offset, newest.size.Load())
		if err != nil || !ok {
			return NoOffset, err
		}
		e, buf, err := batchfile.ReadEntry(f, b)
		if err != nil {
			return NoOffset, err
		}
		defer logfile.PutBuffer(buf)
		if e.Magic() == 0 {
			return NoOffset, nil
		}
		if isEmptyBatch(e) && WasFiltered(l) { // after a compaction, Kafka finds nothing
			return l.newestRemainingRecord(segs)
		}
		return l.firstRecord(e, newest, b.Pos, 0, e.MaxTimestamp())
	})
}

// newestRemainingRecord is OffsetOfMaxTimestamp for a log whose time indexes point to an erased record.
// It scans the headers of each segment that may have a later record than the segments after it.
func (l *Log) newestRemainingRecord(segs []*Segment) (TimestampOffset, error) {
	var newest *Segment
	largest := int64(0)
	for _, s := range slices.Backward(segs) {
		indexed, err := s.largestTime()
		if err != nil {
			return NoOffset, err
		}
		if indexed.Timestamp < largest {
			continue
		}
		err = s.eachBatchWithRecords(s.Size(), func(header record.Entry) bool {
			if header.MaxTimestamp() >= largest {
				newest, largest = s, header.MaxTimestamp()
			}
			return true
		})
		if err != nil {
			return NoOffset, err
		}
	}
	if newest == nil {
		return NoOffset, nil
	}
	return l.timeInSegment(newest, largest, newest.base)
}

// lookup runs a search by time through WithSegments.
func (l *Log) lookup(search func([]*Segment) (TimestampOffset, error)) (found TimestampOffset, err error) {
	err = l.WithSegments(func(segs []*Segment) error {
		found, err = search(segs)
		return err
	})
	return found, err
}

// timeInSegment finds the first record at or after ms, and not below start, in one segment.
func (l *Log) timeInSegment(s *Segment, ms int64, start Offset) (TimestampOffset, error) {
	f, err := s.Acquire()
	if err != nil {
		return NoOffset, err
	}
	defer s.Release()
	from, err := s.timeSearchStart(f, ms)
	if err != nil {
		return NoOffset, err
	}
	from = max(from, start)
	size := s.size.Load()
	b, ok, err := s.locate(f, from, size)
	if err != nil || !ok {
		return NoOffset, err
	}
	scan := batchfile.ScanHeaders(f, b.Pos, size, batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() {
		if scan.Header.MaxTimestamp() < ms || scan.Last < start {
			continue
		}
		e, buf, err := batchfile.ReadEntry(f, scan.Location)
		if err != nil {
			return NoOffset, err
		}
		found, err := l.firstRecord(e, s, scan.Pos, start, ms)
		logfile.PutBuffer(buf)
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return NoOffset, scan.Err
}

// firstRecord finds the first record of a batch that is at or after ms and not below from. It decompresses the batch as
// a stream, so its memory does not grow with the batch.
func (l *Log) firstRecord(e record.Entry, s *Segment, pos int64, from Offset, ms int64) (TimestampOffset, error) {
	offset, at, err := e.FindTime(from, ms, record.DefaultDecompressMax)
	if err != nil {
		l.RequestScrub()
		return NoOffset, &CorruptError{l.partition, s.FileName(), pos, e.BaseOffset() - 1, err}
	}
	if offset < 0 {
		return NoOffset, nil
	}
	return TimestampOffset{offset, at, e.LeaderEpoch()}, nil
}
