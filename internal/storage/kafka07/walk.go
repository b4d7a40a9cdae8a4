package kafka07

import (
	"hash/crc32"
	"io"
	"sync"
)

// walkBufferSize is the size of a walker's reads.
const walkBufferSize = 64 << 10

var walkBuffers = sync.Pool{New: func() any { return new([walkBufferSize]byte) }}

// A walker steps through a file's entries. Its buffer has a fixed size, whatever size an entry declares. Its methods
// return two errors: invalid for malformed bytes, and err for I/O errors.
type walker struct {
	f    io.ReaderAt
	pos  int64 // the position of the current entry
	size int64 // the readable bytes of the file
	// until is the position at which the caller will stop. The walker does not read ahead beyond it.
	until  int64
	buf    *[walkBufferSize]byte
	bufPos int64 // the file position of buf
	bufLen int   // the valid bytes in buf
}

func newWalker(f io.ReaderAt, pos, size int64) *walker {
	return &walker{f: f, pos: pos, size: size, until: size, buf: walkBuffers.Get().(*[walkBufferSize]byte)}
}

func (w *walker) close() { walkBuffers.Put(w.buf) }

// done reports whether the walker is at the end of the file.
func (w *walker) done() bool { return w.pos >= w.size }

// header parses the header of the entry at pos. It does not advance.
func (w *walker) header() (h header, invalid, err error) {
	b, err := w.peek(w.pos, headerMax)
	if err != nil {
		return h, nil, err
	}
	h, invalid = parseHeader(b, w.size-w.pos)
	return h, invalid, nil
}

// crc computes the CRC of the payload of the entry at pos, whose header is h.
func (w *walker) crc(h header) (crc uint32, err error) {
	for pos, end := w.pos+h.payloadPos, w.pos+h.size; pos < end; {
		b, err := w.peek(pos, 1)
		if err != nil {
			return 0, err
		}
		b = b[:min(int64(len(b)), end-pos)]
		crc = crc32.Update(crc, crc32.IEEETable, b)
		pos += int64(len(b))
	}
	return crc, nil
}

// check is like header, but also verifies the payload's CRC.
func (w *walker) check() (h header, invalid, err error) {
	h, invalid, err = w.header()
	if invalid != nil || err != nil {
		return h, invalid, err
	}
	crc, err := w.crc(h)
	if err == nil && crc != h.crc {
		invalid = &CRCError{h.crc, crc}
	}
	return h, invalid, err
}

// peek returns the buffered bytes from pos on. It reads first if needed, so that there are at least n, unless the file
// ends earlier.
func (w *walker) peek(pos int64, n int) ([]byte, error) {
	n = int(min(int64(n), w.size-pos))
	if pos < w.bufPos || pos+int64(n) > w.bufPos+int64(w.bufLen) {
		want := min(w.size-pos, max(w.until-pos, int64(n)), walkBufferSize)
		got, err := w.f.ReadAt(w.buf[:want], pos)
		if int64(got) < want {
			w.bufLen = 0
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		w.bufPos, w.bufLen = pos, got
	}
	return w.buf[pos-w.bufPos : w.bufLen], nil
}

// readFull fills b from position pos of f. A file that ends earlier gives io.ErrUnexpectedEOF.
func readFull(f io.ReaderAt, b []byte, pos int64) error {
	n, err := f.ReadAt(b, pos)
	switch {
	case n == len(b):
		return nil
	case err == io.EOF:
		return io.ErrUnexpectedEOF
	}
	return err
}
