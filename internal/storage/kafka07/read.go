package kafka07

import (
	"errors"
	"fmt"
	"iter"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A location is the file position of an offset. It holds its segment open until release.
type location struct {
	seg       *segment // nil at the log end offset
	file      vfs.File
	pos       int64
	remaining int64 // the segment's readable bytes from pos on
	offset    Offset
}

func (p *location) release() {
	if p.seg != nil {
		p.seg.release()
		*p = location{}
	}
}

// locateRetries bounds how often a read starts again because retention deleted the segment that it had chosen.
const locateRetries = 100

// locate finds the entry at offset. With skipGaps, an offset at the end of a segment that is followed by a gap stands
// for the first entry of the next segment.
func (l *Log) locate(offset Offset, skipGaps bool) (location, error) {
	for range locateRetries {
		p, err := l.locateOnce(offset, skipGaps)
		if !errors.Is(err, segments.ErrGone) {
			return p, err
		}
		l.mu.Lock()
		closed := l.closed
		l.mu.Unlock()
		if closed {
			return location{}, &FailedError{l.partition, errClosed}
		}
	}
	return location{}, fmt.Errorf("%s: %w", l.partition, segments.ErrGone)
}

func (l *Log) locateOnce(offset Offset, skipGaps bool) (location, error) {
	end := l.EndOffset() // loaded before the segments; see Log
	segs := l.segments.Load()
	outOfRange := func() error { return &OutOfRangeError{l.partition, offset, segs[0].base, end} }
	if offset < segs[0].base || offset > end {
		return location{}, outOfRange()
	}
	if offset == end {
		return location{offset: offset}, nil
	}
	i := find(segs, offset)
	s := segs[i]
	if offset < s.base {
		if !skipGaps || offset != segs[i-1].end() {
			return location{}, outOfRange()
		}
		offset = s.base
		if offset == end {
			return location{offset: offset}, nil
		}
	}
	pos, size := int64(offset-s.base), s.size.Load()
	f, err := s.acquire()
	if err != nil {
		return location{}, err
	}
	begins, err := s.entryBeginsAt(f, pos, size)
	if err == nil && !begins {
		err = outOfRange()
	}
	if err != nil {
		s.release()
		return location{}, err
	}
	return location{s, f, pos, size - pos, offset}, nil
}

// ReadOptions bound a read.
type ReadOptions struct {
	Bytes int // the size of the first chunk to read, at least 1
	// BytesMax bounds the chunk's size, which is doubled until an entry fits. If it is below Bytes, the chunk never
	// grows.
	BytesMax int
	Buffer   []byte // a buffer to reuse, such as that of an earlier read
}

// A MessageSet is a sequence of complete, consecutive entries.
type MessageSet struct {
	First Offset // the first entry's offset; above the requested offset if a gap begins there
	bytes []byte
}

// Next returns the offset after the last entry, where the next read starts.
func (m MessageSet) Next() Offset { return m.First + Offset(len(m.bytes)) }

// Bytes returns the entries as they are stored in the file.
func (m MessageSet) Bytes() []byte { return m.bytes }

// All iterates over the entries with their offsets. It does not check their CRCs; Entry.Check does.
func (m MessageSet) All() iter.Seq2[Offset, Entry] {
	return func(yield func(Offset, Entry) bool) {
		for pos := 0; pos < len(m.bytes); {
			e, err := FirstEntry(m.bytes[pos:])
			if err != nil {
				return // unreachable, because completePrefix accepted these bytes
			}
			if !yield(m.First+Offset(pos), e) {
				return
			}
			pos += len(e)
		}
	}
}

// completePrefix returns how many bytes at the start of b are complete entries. invalid says why the next bytes are not
// one, and is nil if all of b is.
func completePrefix(b []byte) (n int, invalid error) {
	for n < len(b) {
		e, err := FirstEntry(b[n:])
		if err != nil {
			return n, err
		}
		n += len(e)
	}
	return n, nil
}

// Read returns the complete entries in a chunk that starts at offset, or none at the log end offset. A chunk never
// spans two files. The error is an *OutOfRangeError if no entry begins at offset, a *ChunkTooSmallError if the first
// entry exceeds BytesMax, and a *CorruptError if it is malformed.
func (l *Log) Read(offset Offset, o ReadOptions) (MessageSet, error) {
	p, err := l.locate(offset, true)
	if err != nil {
		return MessageSet{}, err
	}
	if p.seg == nil {
		return MessageSet{First: p.offset}, nil
	}
	defer p.release()
	for chunk := max(o.Bytes, 1); ; {
		n := int(min(int64(chunk), p.remaining))
		if cap(o.Buffer) < n {
			o.Buffer = make([]byte, n)
		}
		b := o.Buffer[:n]
		if err := readFull(p.file, b, p.pos); err != nil {
			return MessageSet{}, fmt.Errorf("%s: %s: %w", l.partition, p.seg.name, err)
		}
		fits, invalid := completePrefix(b)
		if fits > 0 {
			return MessageSet{p.offset, b[:fits]}, nil
		}
		var partial *PartialError
		if !errors.As(invalid, &partial) || int64(n) == p.remaining {
			return MessageSet{}, &CorruptError{l.partition, p.seg.name, p.pos, p.offset, invalid}
		}
		if partial.Need > p.remaining {
			return MessageSet{}, &CorruptError{
				l.partition, p.seg.name, p.pos, p.offset, &PartialError{partial.Need, p.remaining},
			}
		}
		if chunk >= o.BytesMax {
			need, err := p.entrySize()
			if err != nil {
				return MessageSet{}, fmt.Errorf("%s: %s: %w", l.partition, p.seg.name, err)
			}
			return MessageSet{}, &ChunkTooSmallError{l.partition, p.offset, need, chunk}
		}
		chunk = min(2*chunk, o.BytesMax)
	}
}

// entrySize returns the size that the entry's header declares.
func (p *location) entrySize() (int64, error) {
	var b [headerMax]byte
	n := min(p.remaining, headerMax)
	if err := readFull(p.file, b[:n], p.pos); err != nil {
		return 0, err
	}
	h, _ := parseHeader(b[:n], p.remaining)
	return h.size, nil
}

// A Reset is what a Reader does when its offset is out of range, like a consumer's auto.offset.reset.
type Reset int

const (
	Fail     Reset = iota // Next returns the *OutOfRangeError
	Earliest              // continue at the first offset
	Latest                // continue at the log end offset
)

// A Reader reads a log sequentially. It is not safe for concurrent use.
type Reader struct {
	log    *Log
	offset Offset
	reset  Reset
	o      ReadOptions
	resets int
}

// NewReader returns a Reader that starts at from. The Reader takes ownership of o.Buffer.
func (l *Log) NewReader(from Offset, reset Reset, o ReadOptions) *Reader {
	return &Reader{log: l, offset: from, reset: reset, o: o}
}

// Offset returns the offset of the next read. Resets returns how often the offset was out of range and was reset.
func (r *Reader) Offset() Offset { return r.offset }
func (r *Reader) Resets() int    { return r.resets }

// Next returns the next entries and checks their CRCs. It returns none at the log end offset. The following call reuses
// their memory. Next stops before an invalid entry, and the following call returns a *CorruptError for it.
func (r *Reader) Next() (MessageSet, error) {
	set, err := r.log.Read(r.offset, r.o)
	for r.reset != Fail {
		outOfRange, ok := errors.AsType[*OutOfRangeError](err)
		if !ok {
			break
		}
		to := outOfRange.First
		if r.reset == Latest {
			to = outOfRange.Last
		}
		if to == r.offset {
			break // resetting to the same offset would fail again
		}
		r.resets++
		r.offset = to
		set, err = r.log.Read(r.offset, r.o) // retention may have deleted the new offset too
	}
	if err != nil {
		return MessageSet{}, err
	}
	if cap(set.bytes) > cap(r.o.Buffer) {
		r.o.Buffer = set.bytes
	}
	for offset, e := range set.All() {
		invalid := e.Check()
		if invalid == nil {
			continue
		}
		if offset > set.First {
			set.bytes = set.bytes[:offset-set.First]
			break
		}
		segs := r.log.segments.Load()
		s := segs[min(find(segs, offset), len(segs)-1)]
		return MessageSet{}, &CorruptError{r.log.partition, s.name, int64(offset - s.base), offset, invalid}
	}
	r.offset = set.Next()
	return set, nil
}
