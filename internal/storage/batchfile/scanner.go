package batchfile

import (
	"io"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Location is where a batch lies in a file, and which offsets it holds.
type Location struct {
	Pos, Size   int64
	First, Last record.Offset
}

// A Scanner walks the batches of a file and reads only their headers.
//
//	for s.Next() { use(s.Location, s.Header) }
//	if s.Err != nil { the disk failed }
type Scanner struct {
	Location
	Header record.Entry // the batch's first record.HeaderSize bytes, or fewer; valid until the next call of Next
	Fault  error        // why the scan ended before a batch that is partial or malformed
	Err    error        // why the file could not be read

	NextPos int64 // where the next batch begins; the caller may move it forward to another batch
	Chunk   int   // bytes to read at once; at most what ScanHeaders was given

	f    io.ReaderAt
	end  int64
	buf  *[]byte
	from int64 // where buf's content begins in the file
	n    int   // bytes of content
}

// LocateChunk is the read size for finding a batch from an index entry: about the bytes between two entries.
const LocateChunk = 8 << 10

// ScanHeaders returns a Scanner over the bytes in [from, end) that reads chunk bytes at a time. Close it after use.
func ScanHeaders(f io.ReaderAt, from, end int64, chunk int) Scanner {
	return Scanner{f: f, NextPos: from, end: end, Chunk: chunk, buf: logfile.GetBuffer(chunk)}
}

// Close returns the buffer to its pool.
func (s *Scanner) Close() {
	if s.buf != nil {
		logfile.PutBuffer(s.buf)
		s.buf = nil
	}
}

// Next moves to the next batch, and reports whether there is one.
func (s *Scanner) Next() bool {
	if s.Err != nil || s.Fault != nil {
		return false
	}
	left := s.end - s.NextPos
	if left <= 0 {
		return false
	}
	if left < record.MinEntry {
		s.Fault = io.ErrUnexpectedEOF
		return false
	}
	need := min(left, record.HeaderSize)
	if s.NextPos < s.from || s.NextPos+need > s.from+int64(s.n) {
		s.from, s.n = s.NextPos, int(min(left, int64(s.Chunk)))
		if err := logfile.ReadFull(s.f, (*s.buf)[:s.n], s.from); err != nil {
			s.n, s.Err = 0, err
			return false
		}
	}
	in := s.NextPos - s.from
	h, size, err := ParseHeader((*s.buf)[in:in+need], left)
	if err != nil {
		s.Fault = err
		return false
	}
	s.Header = h
	s.Location = Location{Pos: s.NextPos, Size: size, First: h.BaseOffset(), Last: h.LastOffset()}
	s.NextPos += size
	return true
}

// ParseHeader checks the first bytes of a batch, and returns its header and size. The header holds its offsets and
// timestamps. left is the bytes from the batch to the end of the file; a longer batch is an io.ErrUnexpectedEOF.
func ParseHeader(b []byte, left int64) (record.Entry, int64, error) {
	size, err := record.EntrySize(b)
	if err != nil {
		return nil, 0, err
	}
	if len(b) < record.MinEntry || size > left {
		return nil, 0, io.ErrUnexpectedEOF
	}
	h := record.Entry(b)
	minSize := int64(record.HeaderSize)
	switch h.Magic() {
	case 0, 1:
		minSize = legacyHeaderSize
	case 2:
	default:
		return nil, 0, &record.FormatError{Reason: "unknown magic"}
	}
	if size < minSize || int64(len(b)) < minSize {
		return nil, 0, &record.FormatError{Reason: "an entry shorter than its header"}
	}
	if h.LastOffset() < h.BaseOffset() || h.BaseOffset() < 0 {
		return nil, 0, &record.FormatError{Reason: "decreasing or negative offsets"}
	}
	return h, size, nil
}

// legacyHeaderSize is the minimum size of a message of magic 0. It also covers the timestamp of magic 1.
const legacyHeaderSize = record.LogOverhead + 14

// ReadEntry reads a whole batch into a pooled buffer, which the caller passes to logfile.PutBuffer.
func ReadEntry(f io.ReaderAt, b Location) (record.Entry, *[]byte, error) {
	buf := logfile.GetBuffer(int(b.Size))
	e := (*buf)[:b.Size]
	if err := logfile.ReadFull(f, e, b.Pos); err != nil {
		logfile.PutBuffer(buf)
		return nil, nil, err
	}
	return record.Entry(e), buf, nil
}
