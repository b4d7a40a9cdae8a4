package scrub

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A CorruptRange is a run of bytes in a segment that does not hold valid batches.
type CorruptRange struct {
	// From and To bound the affected offsets: [From, To). Where a length field is damaged, the range reaches to the next
	// index entry, so it may include valid batches.
	From, To storage.Offset
	Segment  storage.Offset // the segment's base offset
	Pos, Len int64          // the bytes in its .log file
	Err      error          // the first fault found

	segment *storage.Segment
}

// isGap means that no bytes are damaged, but that the log skips these offsets. Above its CompactedTo, that is a loss. Below, it is
// listed only for a topic that is not compacted now, whose repair takes any records that another replica has there.
func (d CorruptRange) isGap() bool { return d.Len == 0 }

var errGap = errors.New("the log skips these offsets")

// gapsMax bounds the gaps that are kept of one segment.
const gapsMax = 1024

func (d CorruptRange) String() string {
	return logfile.Name(d.Segment, logfile.LogSuffix) + ": " + d.describe()
}

func (d CorruptRange) describe() string {
	return fmt.Sprintf("%d damaged bytes at position %d, offsets %d to %d: %v", d.Len, d.Pos, d.From, d.To-1, d.Err)
}

// Verify reads every batch of a log and returns the damage it finds, in offset order. It checks the CRC and the header
// fields outside it: length, magic, base offset and leader epoch. An unreadable sector (EIO) is damage too. A base
// offset that moved within a gap left by compaction cannot be detected, nor a leader epoch that became -1.
//
// throttle, if not nil, is called before each read; its error ends the scrub. Appends and reads continue meanwhile. A
// segment that is deleted, compacted or truncated during its turn is skipped.
func Verify(ctx context.Context, l *storage.Log, throttle func(bytes int) error) ([]CorruptRange, error) {
	epochsErr := l.CheckEpochs() // otherwise a wrong cache would make sound batches look corrupt
	var damage []CorruptRange
	for _, s := range l.LogSegments() {
		found, err := verifySegment(ctx, l, s, throttle)
		if err != nil && !errors.Is(err, storage.ErrSegmentGone) {
			return damage, err
		}
		damage = append(damage, slices.DeleteFunc(found, CorruptRange.isGap)...)
	}
	if len(damage) == 0 {
		return nil, epochsErr
	}
	return damage, nil
}

// A verifier checks one segment.
type verifier struct {
	batchfile.Checker
	log   *storage.Log
	file  storage.SegmentReader
	base  storage.Offset
	size  int64
	limit storage.Offset // all offsets are below it
	// compactedTo is the offset up to which gaps are not listed.
	compactedTo storage.Offset
}

func verifySegment(
	ctx context.Context, l *storage.Log, s *storage.Segment, throttle func(int) error,
) ([]CorruptRange, error) {
	view, err := l.View()
	if err != nil {
		return nil, err
	}
	c := verifier{log: l, base: s.BaseOffset()}
	if l.Config().Compact {
		c.compactedTo = l.Limits().CompactedTo
	}
	c.size, c.limit = view.Extent(s)
	if c.file, err = s.Open(); err != nil {
		return nil, err
	}
	defer c.file.Close()
	c.Checker = batchfile.NewChecker(c.file, c.size)
	defer c.Close()
	c.BeforeRead = func(n int) error {
		if err := ctx.Err(); err != nil || throttle == nil {
			return err
		}
		return throttle(n)
	}
	damage := c.run()
	for i := range damage {
		damage[i].segment = s
	}
	if c.Err != nil {
		return nil, c.Err
	}
	if s.Gone() || view.Truncated() {
		return nil, storage.ErrSegmentGone
	}
	return damage, nil
}

func (c *verifier) run() (all []CorruptRange) {
	next := c.base
	var afterGap *CorruptRange // begins at the previous batch, if offsets were skipped before that
	for pos := int64(0); pos < c.size && c.Err == nil; {
		b, fault := c.check(pos)
		if fault == nil && b.First >= next {
			afterGap = nil
			if b.First > next {
				afterGap = &CorruptRange{From: next, Pos: pos}
				all = c.appendGap(all, pos, next, b.First)
			}
			pos, next = pos+b.Size, b.Last+1
			continue
		}
		d := CorruptRange{From: next, Pos: pos}
		if fault == nil {
			fault = fmt.Errorf("base offset %d follows offset %d", b.First, next-1)
			if afterGap != nil { // either of the two base offsets may be wrong
				d = *afterGap
				all = slices.DeleteFunc(all, func(gap CorruptRange) bool { return gap.Pos == d.Pos })
			}
		}
		pos, next = c.resume(pos, b.Size, d.From)
		d.Segment = c.base
		d.To = next
		d.Len = pos - d.Pos
		d.Err = fault
		all, afterGap = append(all, d), nil
	}
	return c.appendGap(all, c.size, next, c.limit)
}

func (c *verifier) appendGap(all []CorruptRange, pos int64, from, to storage.Offset) []CorruptRange {
	if max(from, c.log.StartOffset()) >= to || len(all) >= gapsMax || to <= c.compactedTo {
		return all
	}
	return append(all, CorruptRange{From: from, To: to, Segment: c.base, Pos: pos, Err: errGap})
}

// resume finds a trustworthy batch after the damaged one at pos: by that one's size, or else by the index. It never
// searches the bytes, because a record's value may look like a batch.
func (c *verifier) resume(pos, size int64, from storage.Offset) (int64, storage.Offset) {
	if size > 0 && pos+size < c.size {
		b, fault := c.check(pos + size)
		damaged, err := c.Read(pos, min(size, record.HeaderSize))
		if fault == nil && err == nil && size >= record.HeaderSize {
			next := from + storage.Offset(record.Batch(damaged).LastOffsetDelta()) + 1
			if b.First > from && b.First == next {
				return b.Pos, b.First
			}
		}
	}
	x, err := c.file.Index()
	for err == nil && c.Err == nil {
		var e index.OffsetEntry
		if e.Offset, err = x.UpperBound(pos+1, c.limit); err == nil {
			e, _, err = x.Lookup(e.Offset)
		}
		if err != nil || int64(e.Pos) <= pos || int64(e.Pos) >= c.size {
			break
		}
		pos = int64(e.Pos)
		if b, fault := c.check(pos); fault == nil && b.Last == e.Offset && b.First >= from {
			return pos, b.First
		}
	}
	return c.size, c.limit // also without a readable index
}

// check verifies the batch at pos by itself. b is set if its header could be parsed.
func (c *verifier) check(pos int64) (b batchfile.Location, fault error) {
	h, b, fault := c.Header(pos)
	if fault != nil {
		return b, fault
	}
	if b.Last >= c.limit {
		return b, fmt.Errorf("offset %d is beyond the segment's end %d", b.Last, c.limit)
	}
	if err := c.log.CheckEpochOf(h); err != nil {
		return b, err
	}
	return b, c.CheckCRC(h, b)
}
