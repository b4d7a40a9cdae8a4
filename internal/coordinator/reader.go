package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// A logReader reads a coordinator's log ahead of the replay. A load is a pipeline of three goroutines, and takes only as long
// as the slowest: fill reads and verifies batches, parse finds the records of the plain ones, and the loader replays them.
type logReader struct {
	log       *storage.Log
	end       storage.Offset // the offset at which reading stops
	readBytes int64          // the size of one read
	cancelled func() bool    // reports whether the load was cancelled
	damaged   func(storage.Offset, error)
	bytes     int64          // the size of the batches read; valid once pieces is closed
	ahead     *offsets.Ahead // prepares records, if it is not nil

	filled chan *piece // from fill to parse, in order; closed at the end
	pieces chan *piece // from parse to the loader, in order; closed at the end
	used   chan *piece // from the loader back to fill, for reuse
}

// A piece is the result of one read of the log. After parse, it has the records of its plain batches in spans, and the
// batches that the loader must decode itself in whole.
type piece struct {
	buf   []byte
	from  storage.Offset // records below this offset are skipped
	sizes []int32        // the sizes of the entries in buf; negative for one that is damaged or lies below from
	spans []record.Span  // the positions of records in buf
	whole []wholeBatch
	err   error // the log cannot be read from here on

	prepared []offsets.Prepared // one for each span, if records are prepared
}

// A wholeBatch is a batch that is compressed, transactional, a control batch, or in an old message format. Its CRC was verified.
type wholeBatch struct {
	after int // how many of the piece's spans come before it
	batch record.Entry
	from  storage.Offset // records below this offset are skipped
}

// piecesAhead is the number of pieces of a load: one is replayed, one is parsed, one is filled, and the others absorb short
// stalls. The load buffer must also hold their spans, which for small records take more memory than the records do.
const piecesAhead = 6

// pieces is a pool. Each piece keeps the buffer of its largest read.
var pieces = sync.Pool{New: func() any { return new(piece) }}

// readLog returns a reader for a log. buffer is the size of the load buffer in bytes.
func readLog(log *storage.Log, buffer int, cancelled func() bool, damaged func(storage.Offset, error)) *logReader {
	r := &logReader{
		log: log, end: log.EndOffset(), readBytes: max(int64(buffer)*2/5/piecesAhead, 1), cancelled: cancelled,
		damaged: damaged,
	}
	r.filled, r.pieces, r.used = make(chan *piece, piecesAhead), make(chan *piece, piecesAhead), make(chan *piece, piecesAhead)
	for range cap(r.used) {
		r.used <- pieces.Get().(*piece)
	}
	return r
}

// done returns a replayed piece for reuse.
func (r *logReader) done(p *piece) {
	clear(p.whole)
	p.sizes = p.sizes[:0]
	p.spans = p.spans[:0]
	p.prepared = p.prepared[:0]
	p.whole = p.whole[:0]
	p.err = nil
	r.used <- p
}

// close returns the pieces to the pool. It waits until done was called for each of them.
func (r *logReader) close() {
	for range cap(r.used) {
		pieces.Put(<-r.used)
	}
}

// fill reads until the end, or until the log cannot be read.
func (r *logReader) fill() {
	defer close(r.filled)
	for at := r.log.StartOffset(); at < r.end; {
		next, err := r.read(at)
		if err != nil {
			p := <-r.used
			p.err = err
			r.filled <- p
			return
		}
		if next <= at { // the remaining offsets have no batches any more
			return
		}
		at = next
	}
}

// parse finds the records in the pieces that fill has read.
func (r *logReader) parse() {
	defer close(r.pieces)
	for p := range r.filled {
		pos := 0
		for _, size := range p.sizes {
			if size > 0 {
				r.entry(p, record.Entry(p.buf[pos:pos+int(size):pos+int(size)]), pos)
			}
			pos += int(max(size, -size))
		}
		r.pieces <- p
	}
}

// read reads once, and returns the offset that follows.
func (r *logReader) read(at storage.Offset) (next storage.Offset, err error) {
	if r.cancelled() {
		return at, context.Canceled
	}
	d, err := r.log.Read(at, storage.ReadOptions{MaxBytes: r.readBytes, Limit: r.end, MinOneBatch: true})
	if err != nil {
		var moved *storage.OutOfRangeError
		if start := r.log.StartOffset(); errors.As(err, &moved) && at < start {
			return start, nil // retention deleted these offsets meanwhile
		}
		return at, err
	}
	defer d.Release()
	next = at
	for _, region := range d.Regions {
		p := <-r.used
		p.buf = slices.Grow(p.buf[:0], int(region.Len))[:region.Len]
		p.from = at
		n, err := region.File.ReadAt(p.buf, region.Pos)
		switch {
		case n == len(p.buf):
			next, err = r.check(p, next)
		case err == nil || errors.Is(err, io.EOF):
			err = io.ErrUnexpectedEOF
		}
		r.filled <- p
		if err != nil {
			return next, fmt.Errorf("at offset %d: %w", at, err)
		}
	}
	return next, nil
}

// check finds the batches of a piece and verifies their CRCs. It returns the offset after the last one.
func (r *logReader) check(p *piece, next storage.Offset) (storage.Offset, error) {
	for left := p.buf; len(left) > 0; {
		e, err := record.FirstEntry(left)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break // the bytes end within a batch
		} else if err != nil {
			return next, err
		}
		size := int32(len(e))
		if e.LastOffset() < p.from {
			size = -size
		} else if err := e.Check(); err != nil {
			r.damaged(e.BaseOffset(), err)
			size = -size
		}
		p.sizes = append(p.sizes, size)
		next = e.LastOffset() + 1
		left = left[len(e):]
		r.bytes += int64(len(e))
	}
	return next, nil
}

// entry adds the batch at position pos of p.buf to p. Records below p.from are left out.
func (r *logReader) entry(p *piece, e record.Entry, pos int) {
	n := len(p.spans)
	if !isPlain(e) {
		p.whole = append(p.whole, wholeBatch{n, e, p.from})
		return
	}
	var err error
	if p.spans, err = record.AppendSpans(p.spans, e.Batch(), pos); err != nil {
		r.damaged(e.BaseOffset(), err)
	}
	if e.BaseOffset() < p.from {
		rest := slices.DeleteFunc(p.spans[n:], func(s record.Span) bool { return s.Offset < p.from })
		p.spans = p.spans[:n+len(rest)]
	}
	if r.ahead == nil {
		return
	}
	p.prepared = slices.Grow(p.prepared[:n], len(p.spans)-n)[:len(p.spans)]
	for i := n; i < len(p.spans); i++ {
		s := &p.spans[i]
		r.ahead.Prepare(&p.prepared[i], s.Key(p.buf), s.Value(p.buf), int64(s.Offset))
	}
}

// isPlain reports whether a batch has magic 2 and is neither compressed, transactional nor a control batch.
func isPlain(e record.Entry) bool {
	return e.Magic() == 2 && e.Codec() == record.None && !e.Batch().IsControl() && !e.Batch().IsTransactional()
}
