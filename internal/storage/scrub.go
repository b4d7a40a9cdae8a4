package storage

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A CorruptRange is a run of bytes in a segment that does not hold valid batches.
type CorruptRange struct {
	// From and To bound the affected offsets: [From, To). Where a length field is damaged, the range reaches to the next
	// index entry, so it may include valid batches.
	From, To Offset
	Segment  Offset // the segment's base offset
	Pos, Len int64  // the bytes in its .log file
	Err      error  // the first fault found
}

func (d CorruptRange) String() string {
	return fmt.Sprintf("%s: %d damaged bytes at position %d, offsets %d to %d: %v", logfile.Name(d.Segment, logfile.LogSuffix), d.Len, d.Pos, d.From, d.To-1, d.Err)
}

// scrubChunk is read at once. It bounds a scrub's memory, whatever a length field claims.
const scrubChunk = 256 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Scrub reads every batch and returns the damage it finds, in offset order. It checks the CRC and the header fields outside
// it: length, magic, base offset and leader epoch. An unreadable sector (EIO) is damage too. A base offset that moved within
// a gap left by compaction cannot be detected.
//
// throttle, if not nil, is called before each read; its error ends the scrub. Appends and reads continue meanwhile. A segment
// that is deleted, compacted or truncated during its turn is skipped.
func (l *Log) Scrub(ctx context.Context, throttle func(bytes int) error) ([]CorruptRange, error) {
	var all []CorruptRange
	epochsErr := l.CheckEpochs() // otherwise a wrong cache would make sound batches look corrupt
	for _, s := range l.list() {
		damage, err := l.scrubSegment(ctx, s, throttle)
		if err != nil && !errors.Is(err, ErrSegmentGone) {
			return all, err
		}
		all = append(all, damage...)
	}
	if len(all) == 0 {
		return nil, epochsErr
	}
	return all, nil
}

// A scrubber checks one segment.
type scrubber struct {
	l     *Log
	s     *Segment
	f     vfs.File
	size  int64
	limit Offset // all offsets are below it
	pace  func(bytes int) error

	window []byte // the bytes read last
	at     int64  // their position
	err    error  // ends the scrub, and is no damage
}

// paced combines a context and an optional throttle.
func paced(ctx context.Context, throttle func(bytes int) error) func(int) error {
	return func(n int) error {
		if err := ctx.Err(); err != nil || throttle == nil {
			return err
		}
		return throttle(n)
	}
}

func (l *Log) scrubSegment(ctx context.Context, s *Segment, throttle func(int) error) (_ []CorruptRange, err error) {
	l.mu.Lock()
	c := scrubber{l: l, s: s, size: s.Size(), limit: l.EndOffset(), pace: paced(ctx, throttle)}
	segs, truncations, err := l.list(), l.truncations.Load(), l.usable()
	l.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if i := SegmentAt(segs, s.base) + 1; i < len(segs) {
		c.limit = segs[i].base
	}
	if c.f, err = s.Acquire(); err != nil {
		return nil, err
	}
	defer s.Release()
	buf := logfile.GetBuffer(scrubChunk)
	defer logfile.PutBuffer(buf)
	c.window = (*buf)[:0]
	damage := c.run()
	if c.err != nil {
		return nil, c.err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.Gone() || l.truncations.Load() != truncations {
		return nil, ErrSegmentGone
	}
	return damage, nil
}

func (c *scrubber) run() (all []CorruptRange) {
	next := c.s.base
	var afterGap *CorruptRange // begins at the previous batch, if offsets were skipped before that
	for pos := int64(0); pos < c.size && c.err == nil; {
		b, fault := c.check(pos)
		if fault == nil && b.First >= next {
			if afterGap = nil; b.First > next {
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
		d.Segment, d.To, d.Len, d.Err = c.s.base, next, pos-d.Pos, fault
		all, afterGap = append(all, d), nil
	}
	return all
}

// resume finds a trustworthy batch after the damaged one at pos: by that one's size, or else by the index. It never searches
// the bytes, because a record's value may look like a batch.
func (c *scrubber) resume(pos, size int64, from Offset) (int64, Offset) {
	if size > 0 && pos+size < c.size {
		b, fault := c.check(pos + size)
		damaged, err := c.read(pos, min(size, record.HeaderSize))
		if fault == nil && err == nil && size >= record.HeaderSize && b.First > from && b.First == from+Offset(record.Batch(damaged).LastOffsetDelta())+1 {
			return b.Pos, b.First
		}
	}
	x, err := c.l.indexesOf(c.s)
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
func (c *scrubber) check(pos int64) (b batchfile.Location, fault error) {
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
	if err := c.l.checkEpoch(h); err != nil {
		return b, err
	}
	// The CRC covers what follows it: from the attributes of a batch, from the magic of an older message.
	want, got, table, done := h.CRC(), uint32(0), castagnoli, int64(21)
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
func (c *scrubber) read(pos, n int64) ([]byte, error) {
	if pos < c.at || pos+n > c.at+int64(len(c.window)) {
		kept := 0
		if pos >= c.at && pos < c.at+int64(len(c.window)) {
			kept = copy(c.window, c.window[pos-c.at:])
		}
		c.at, c.window = pos, c.window[:min(c.size-pos, scrubChunk)]
		if c.err == nil {
			c.err = c.pace(len(c.window) - kept)
		}
		err := c.err
		if err == nil && logfile.ReadFull(c.f, c.window[kept:], pos+int64(kept)) != nil {
			c.window = c.window[:n] // the fault may lie in the read-ahead
			err = logfile.ReadFull(c.f, c.window, pos)
		}
		if err != nil {
			if c.window = c.window[:0]; !errors.Is(err, syscall.EIO) && !errors.Is(err, io.ErrUnexpectedEOF) {
				c.err = err
			}
			return nil, err
		}
	}
	return c.window[pos-c.at:][:n], nil
}

// checkEpoch compares a batch's leader epoch with the leader epoch cache. Converted messages of magic 0 and 1 have epoch -1.
func (l *Log) checkEpoch(e record.Entry) error {
	if got, want := e.LeaderEpoch(), l.EpochAt(e.LastOffset()); got != want && got != -1 && want != -1 {
		return fmt.Errorf("leader epoch %d at offset %d, want %d", got, e.BaseOffset(), want)
	}
	return nil
}

// RequestScrub notes that a reader met corruption, so that the log is scrubbed soon.
func (l *Log) RequestScrub() { l.suspect.Store(true) }

// TakeScrubRequest reports whether RequestScrub was called since the last TakeScrubRequest.
func (l *Log) TakeScrubRequest() bool { return l.suspect.Swap(false) }
