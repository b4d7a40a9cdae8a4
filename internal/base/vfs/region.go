package vfs

import (
	"io"
	"net"
	"sync"
)

// A Region is a range of bytes in a file. It can be sent to a socket without being copied through this process.
type Region struct {
	File File
	Pos  int64 // the position of its first byte in File
	Len  int64 // its length in bytes
}

// copyBufferSize is the size of one read when a Region is copied. It fills four TLS records.
const copyBufferSize = 64 << 10

var copyBuffers = sync.Pool{New: func() any { return new([copyBufferSize]byte) }}

// WriteTo writes the region to w. It uses sendfile if File is an operating system file and w is a *net.TCPConn, and
// otherwise copies through a pooled buffer. A file that is shorter than the region gives io.ErrUnexpectedEOF.
func (r Region) WriteTo(w io.Writer) (int64, error) {
	if r.Len <= 0 {
		return 0, nil
	}
	if f, ok := r.File.(*bytesFile); ok {
		n, err := w.Write(f.content[r.Pos : r.Pos+r.Len])
		return int64(n), err
	}
	if conn, ok := w.(*net.TCPConn); ok {
		if n, ok, err := r.send(conn); ok {
			view, _ := r.File.(*View)
			view.noteDamage(err)
			return n, err
		}
	}
	buf := copyBuffers.Get().(*[copyBufferSize]byte)
	defer copyBuffers.Put(buf)
	var written int64
	for written < r.Len {
		p := buf[:min(r.Len-written, copyBufferSize)]
		n, err := r.File.ReadAt(p, r.Pos+written)
		if n > 0 {
			k, werr := w.Write(p[:n])
			written += int64(k)
			if werr != nil {
				return written, werr
			}
			if k < n {
				return written, io.ErrShortWrite
			}
		}
		switch {
		case n == len(p): // the error, if any, is EOF right after the last byte
		case err == io.EOF || err == nil:
			return written, io.ErrUnexpectedEOF
		default:
			return written, err
		}
	}
	return written, nil
}

// send writes the region by sendfile. ok is false if it must be copied instead.
func (r Region) send(conn *net.TCPConn) (n int64, ok bool, err error) {
	file := r.File
	if v, ok := file.(*View); ok {
		file = v.File
	}
	file, _ = unwatch(file)
	if f, ok := file.(*cachedFile); ok {
		if !f.cache.pin() { // slow clients must not hold every descriptor
			return 0, false, nil
		}
		defer f.cache.unpin()
		if file, err = f.acquire(reading); err != nil {
			return 0, true, err
		}
		defer f.release(reading)
	}
	if f, ok := file.(*osFile); ok {
		return sendfile(conn, f, r)
	}
	return 0, false, nil
}
