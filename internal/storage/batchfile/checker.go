package batchfile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// CheckChunk is the most that a Checker reads at once. It bounds its memory, whatever a length field claims.
const CheckChunk = 256 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Checker verifies the batches of a file. Its methods return the fault of damaged bytes. A file that is too short and an unreadable
// sector (EIO) are damage too. Close it after use.
type Checker struct {
	// ReadAheadTo is the position beyond which only the bytes that are needed are read.
	ReadAheadTo int64
	// BeforeRead, if not nil, is called before each read. Its error becomes Err.
	BeforeRead func(bytes int) error
	// Err is an error that does not indicate damage. Once it is set, the faults mean nothing.
	Err error

	f      io.ReaderAt
	size   int64
	buf    *[]byte
	window []byte // the bytes read last
	at     int64  // their position
}

// NewChecker returns a Checker of the first size bytes of f.
func NewChecker(f io.ReaderAt, size int64) Checker {
	buf := logfile.GetBuffer(CheckChunk)
	return Checker{ReadAheadTo: size, f: f, size: size, buf: buf, window: (*buf)[:0]}
}

// Close returns the buffer to its pool.
func (c *Checker) Close() { logfile.PutBuffer(c.buf) }

// Header parses the header of the batch at pos. It is valid until the next call.
func (c *Checker) Header(pos int64) (_ record.Entry, _ Location, fault error) {
	head, err := c.Read(pos, min(c.size-pos, record.HeaderSize))
	if err != nil {
		return nil, Location{}, err
	}
	h, size, err := ParseHeader(head, c.size-pos)
	if err != nil {
		return nil, Location{}, err
	}
	return h, Location{Pos: pos, Size: size, First: h.BaseOffset(), Last: h.LastOffset()}, nil
}

// CheckCRC verifies the batch for which Header has just returned h and b.
func (c *Checker) CheckCRC(h record.Entry, b Location) (fault error) {
	// The CRC covers what follows it: from the attributes of a batch, from the magic of an older message.
	want, got := h.CRC(), uint32(0)
	table, done := castagnoli, int64(21)
	if h.Magic() < 2 {
		table, done = crc32.IEEETable, 16
	}
	for done < b.Size {
		pos, n := b.Pos+done, min(b.Size-done, CheckChunk)
		if buffered := c.at + int64(len(c.window)) - pos; pos >= c.at && buffered > 0 {
			n = min(n, buffered)
		}
		piece, err := c.Read(pos, n)
		if err != nil {
			return err
		}
		got, done = crc32.Update(got, table, piece), done+n
	}
	if got != want {
		return fmt.Errorf("crc %08x, want %08x", got, want)
	}
	return nil
}

// Read returns the n bytes at pos, at most CheckChunk. They are valid until the next call.
func (c *Checker) Read(pos, n int64) ([]byte, error) {
	if pos >= c.at && pos+n <= c.at+int64(len(c.window)) {
		return c.window[pos-c.at:][:n], nil
	}
	c.at, c.window = pos, c.window[:max(n, min(c.ReadAheadTo-pos, c.size-pos, CheckChunk))]
	if c.Err == nil && c.BeforeRead != nil {
		c.Err = c.BeforeRead(len(c.window))
	}
	err := c.Err
	if err == nil && logfile.ReadFull(c.f, c.window, pos) != nil {
		c.window = c.window[:n] // the fault may lie in the read-ahead
		err = logfile.ReadFull(c.f, c.window, pos)
	}
	if err != nil {
		c.window = c.window[:0]
		if !errors.Is(err, syscall.EIO) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, vfs.ErrTruncated) {
			c.Err = err
		}
		return nil, err
	}
	return c.window[:n], nil
}
