package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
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
}

func (d CorruptRange) String() string {
	return fmt.Sprintf("%s: %d damaged bytes at position %d, offsets %d to %d: %v",
		logfile.Name(d.Segment, logfile.LogSuffix), d.Len, d.Pos, d.From, d.To-1, d.Err)
}

// scrubChunk is read at once. It bounds a scrub's memory, whatever a length field claims.
const scrubChunk = 256 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Verify reads every batch of a log and returns the damage it finds, in offset order. It checks the CRC and the header
// fields outside it: length, magic, base offset and leader epoch. An unreadable sector (EIO) is damage too. A base
// offset that moved within a gap left by compaction cannot be detected, nor a leader epoch that became -1.
//
// throttle, if not nil, is called before each read; its error ends the scrub. Appends and reads continue meanwhile. A
// segment that is deleted, compacted or truncated during its turn is skipped.
func Verify(ctx context.Context, l *storage.Log, throttle func(bytes int) error) ([]CorruptRange, error) {
	var all []CorruptRange
	epochsErr := l.CheckEpochs() // otherwise a wrong cache would make sound batches look corrupt
	for _, s := range l.LogSegments() {
		damage, err := verifySegment(ctx, l, s, throttle)
		if err != nil && !errors.Is(err, storage.ErrSegmentGone) {
			return all, err
		}
		all = append(all, damage...)
	}
	if len(all) == 0 {
		return nil, epochsErr
	}
	return all, nil
}

// A verifier checks one segment.
type verifier struct {
	ctx      context.Context
	log      *storage.Log
	file     storage.SegmentReader
	base     storage.Offset
	size     int64
	limit    storage.Offset        // all offsets are below it
	throttle func(bytes int) error // may be nil

	window []byte // the bytes read last
	at     int64  // their position
	err    error  // an error that ends the scrub and does not indicate damage
}

func verifySegment(
	ctx context.Context, l *storage.Log, s *storage.Segment, throttle func(int) error,
) ([]CorruptRange, error) {
	view, err := l.View()
	if err != nil {
		return nil, err
	}
	c := verifier{ctx: ctx, log: l, base: s.BaseOffset(), throttle: throttle}
	c.size, c.limit = view.Extent(s)
	if c.file, err = s.Open(); err != nil {
		return nil, err
	}
	defer c.file.Close()
	buf := logfile.GetBuffer(scrubChunk)
	defer logfile.PutBuffer(buf)
	c.window = (*buf)[:0]
	damage := c.run()
	if c.err != nil {
		return nil, c.err
	}
	if s.Gone() || view.Truncated() {
		return nil, storage.ErrSegmentGone
	}
	return damage, nil
}

func (c *verifier) run() (all []CorruptRange) {
	next := c.base
	var afterGap *CorruptRange // begins at the previous batch, if offsets were skipped before that
	for pos := int64(0); pos < c.size && c.err == nil; {
		b, fault := c.check(pos)
		if fault == nil && b.First >= next {
			afterGap = nil
			if b.First > next {
				afterGap = &CorruptRange{From: next, Pos: pos}
			}
			pos, next = pos+b.Size, b.Last+1
			continue
		}
		d := CorruptRange{From: next, Pos: pos}
		if fault == nil {
			fault = fmt.Errorf("base offset %d follows offset %d", b.First, next-1)
			if afterGap != nil { // either of the two base offsets may be wrong
				d = *afterGap
			}
		}
		pos, next = c.resume(pos, b.Size, d.From)
		d.Segment = c.base
		d.To = next
		d.Len = pos - d.Pos
		d.Err = fault
		all, afterGap = append(all, d), nil
	}
	return all
}

// resume finds a trustworthy batch after the damaged one at pos: by that one's size, or else by the index. It never
// searches the bytes, because a record's value may look like a batch.
func (c *verifier) resume(pos, size int64, from storage.Offset) (int64, storage.Offset) {
	if size > 0 && pos+size < c.size {
		b, fault := c.check(pos + size)
		damaged, err := c.read(pos, min(size, record.HeaderSize))
		if fault == nil && err == nil && size >= record.HeaderSize {
			next := from + storage.Offset(record.Batch(damaged).LastOffsetDelta()) + 1
			if b.First > from && b.First == next {
				return b.Pos, b.First
			}
		}
	}
	x, err := c.file.Index()
	for err == nil && c.err == nil {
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
	head, err := c.read(pos, min(c.size-pos, record.HeaderSize))
	if err != nil {
		return b, err
	}
	h, size, err := batchfile.ParseHeader(head, c.size-pos)
	if err != nil {
		return b, err
	}
	b = batchfile.Location{Pos: pos, Size: size, First: h.BaseOffset(), Last: h.LastOffset()}
	if b.Last >= c.limit {
		return b, fmt.Errorf("offset %d is beyond the segment's end %d", b.Last, c.limit)
	}
	if err := checkEpoch(c.log, h); err != nil {
		return b, err
	}
	// The CRC covers what follows it: from the attributes of a batch, from the magic of an older message.
	want := h.CRC()
	got := uint32(0)
	table := castagnoli
	done := int64(21)
	if h.Magic() < 2 {
		table, done = crc32.IEEETable, 16
	}
	for done < size {
		piece, err := c.read(pos+done, min(size-done, scrubChunk))
		if err != nil {
			return b, err
		}
		got, done = crc32.Update(got, table, piece), done+int64(len(piece))
	}
	if got != want {
		return b, fmt.Errorf("crc %08x, want %08x", got, want)
	}
	return b, nil
}

// read returns n bytes at pos, valid until the next read.
func (c *verifier) read(pos, n int64) ([]byte, error) {
	if pos < c.at || pos+n > c.at+int64(len(c.window)) {
		kept := 0
		if pos >= c.at && pos < c.at+int64(len(c.window)) {
			kept = copy(c.window, c.window[pos-c.at:])
		}
		c.at, c.window = pos, c.window[:min(c.size-pos, scrubChunk)]
		if c.err = cmp.Or(c.err, c.ctx.Err()); c.err == nil && c.throttle != nil {
			c.err = c.throttle(len(c.window) - kept)
		}
		err := c.err
		if err == nil && logfile.ReadFull(c.file, c.window[kept:], pos+int64(kept)) != nil {
			c.window = c.window[:n] // the fault may lie in the read-ahead
			err = logfile.ReadFull(c.file, c.window, pos)
		}
		if err != nil {
			c.window = c.window[:0]
			if !errors.Is(err, syscall.EIO) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, vfs.ErrTruncated) {
				c.err = err
			}
			return nil, err
		}
	}
	return c.window[pos-c.at:][:n], nil
}

// checkEpoch compares a batch's leader epoch with the leader epoch cache. Converted messages of magic 0 and 1 have
// epoch -1.
func checkEpoch(l *storage.Log, e record.Entry) error {
	if got, want := e.LeaderEpoch(), l.Epochs().At(e.LastOffset()); got != want && got != -1 && want != -1 {
		return fmt.Errorf("leader epoch %d at offset %d, want %d", got, e.BaseOffset(), want)
	}
	return nil
}
