package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// With retention.exact, each retention check raises the log start offset to the first record that has not expired (I21).
// Its bytes follow with its segment, at most two steps later (I22): one because a segment's timestamps span a step, and
// one because a timestamp may be a step ahead of its append.

// ExactKey is the topic config, and the cause of its "log-start" events.
const ExactKey = "retention.exact"

// Exact reports whether retention.exact is set and has something to delete.
func (c *Config) Exact() bool { return c.RetentionExact && c.Delete && c.RetentionMs >= 0 }

// ExactRetention is Config.Exact for the log's config.
func (l *Log) ExactRetention() bool { return l.config.Load().Exact() }

// ExactStepMs is a twentieth of retention.ms, and at least a second.
func (c *Config) ExactStepMs() int64 { return max(c.RetentionMs/20, 1000) }

// dateByAppend puts the time of the append in the header of a batch that has no timestamp, or one more than a step ahead.
// Its records keep theirs. Every copy of the batch then expires at the same time, whenever it was made.
func dateByAppend(b record.Batch, cfg *Config, now int64) (dated bool) {
	if ms := b.MaxTimestamp(); ms >= 0 && ms-now <= cfg.ExactStepMs() {
		return false
	}
	b.SetMaxTimestamp(now, false)
	return true
}

// exactRollCause returns why a batch with this max timestamp needs a new segment, or "". age is the segment's. A batch that
// has expired needs none, so that loading old records does not roll for each step of their history.
func exactRollCause(age, maxTime int64, cfg *Config) string {
	now := nowMs()
	if first := maxTime - age; first-now > 2*cfg.ExactStepMs() { // no batch would ever be a step after it
		return ExactKey + " ends a segment whose first batch is dated in the future"
	}
	if age > cfg.ExactStepMs() && now-maxTime <= cfg.RetentionMs {
		return fmt.Sprintf("%s lets a segment span %s, and this one would span %s", ExactKey, units.FormatAge(cfg.ExactStepMs()), units.FormatAge(age))
	}
	return ""
}

// FirstUnexpired returns the offset to which retention.exact raises the log start offset under cfg, as far as the local
// segments show. It is at most hw. After an error, the records below the result have still expired.
func (l *Log) FirstUnexpired(cfg *Config, hw Offset, now int64) (first Offset, err error) {
	start := l.StartOffset()
	if first = start; !cfg.Exact() {
		return start, nil
	}
	err = l.WithSegments(func(segs []*Segment) error {
		if first < segs[0].base { // the RemoteTier goes first
			return nil
		}
		for i := SegmentAt(segs, first); i < len(segs) && first < hw; i++ {
			end := hw
			if i+1 < len(segs) {
				end = segs[i+1].base
			}
			var err error
			if first, err = segs[i].firstUnexpired(first, end, now-cfg.RetentionMs); err != nil || first < end {
				return err
			}
		}
		return nil
	})
	return max(start, min(first, hw)), err
}

// firstUnexpired returns the first offset from from on that is not older than cutoff, or end.
func (s *Segment) firstUnexpired(from, end Offset, cutoff int64) (Offset, error) {
	size := s.size.Load()
	if newest, err := s.LargestTimestamp(); err != nil {
		return from, err
	} else if newest < cutoff || size == 0 {
		return end, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return from, err
	}
	defer s.Release()
	indexed, err := s.timeSearchStart(f, cutoff-1)
	if err != nil {
		return from, err
	}
	b, ok, err := s.locate(f, max(from, indexed), size)
	if err != nil || !ok {
		return from, err
	}
	scan := batchfile.ScanHeaders(f, b.Pos, size, batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() {
		switch ms := scan.Header.MaxTimestamp(); {
		case ms < 0: // it is as old as its segment
			return from, nil
		case ms < cutoff:
			from = scan.Last + 1
			continue
		}
		e, buf, err := batchfile.ReadEntry(f, scan.Location)
		if err != nil {
			return from, err
		}
		defer logfile.PutBuffer(buf)
		return FirstUnexpiredIn(e, from, cutoff)
	}
	return from, cmp.Or(scan.Err, scan.Fault)
}

// FirstUnexpiredIn returns the first offset from from on that is not older than cutoff, in a batch whose header is not.
func FirstUnexpiredIn(e record.Entry, from Offset, cutoff int64) (Offset, error) {
	if err := e.Check(); err != nil {
		return from, err
	}
	offset, _, err := e.FindTime(from, cutoff, record.DefaultDecompressMax)
	if err != nil || offset < 0 { // records without a timestamp are as old as the header says
		return from, err
	}
	return offset, nil
}

// ExpireRecords applies retention.exact to the local records below hw. DeleteOldSegments then deletes the segments below the
// log start offset.
func (l *Log) ExpireRecords(hw Offset) error {
	cfg, truncations := l.config.Load(), l.truncations.Load()
	if !cfg.Exact() {
		return nil
	}
	now, decides := l.RetentionTime()
	if !decides { // keeps I34
		hw = min(hw, l.StartOffset())
	}
	first, searchErr := l.FirstUnexpired(cfg, hw, now) // reads the disk, so appends do not wait for it
	l.lockFiles()
	defer l.unlockFiles()
	if err := l.usable(); err != nil || l.truncations.Load() != truncations {
		return err
	}
	for _, s := range l.list() {
		if from := max(s.base, l.StartOffset()); from < first && l.expiryAwaitsRepair(s) {
			first = from
		}
	}
	var rollErr error // a full disk must not keep expired records readable
	if s := l.active.seg; first > s.base && s.size.Load() > 0 {
		// This also takes a producer snapshot, so that recovery does not need the batches below the start.
		rollErr = l.roll(l.EndOffset(), ExactKey+": the active segment has expired records")
	}
	if err := l.Err(); err != nil {
		return err
	}
	return errors.Join(searchErr, rollErr, l.requestStart(min(first, l.EndOffset()), ExactKey))
}
