package tlsio

import (
	"io"
	"net"
	"sync"
	"syscall"
)

const (
	// BatchMax is the most plaintext that one system call moves.
	BatchMax = 256 << 10
	// RecordMax is the most plaintext of one TLS record. A write of that size needs no batch buffer.
	RecordMax = 16 << 10
)

// A buffer holds a batch with the overhead of its records.
type buffer [BatchMax + 4096]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// errDrained is a temporary net.Error, after which crypto/tls resumes a partial record.
var errDrained error = syscall.EAGAIN

// A transport is the buffered socket below crypto/tls.
type transport struct {
	net.Conn

	// These belong to the reader.
	raw          syscall.RawConn // nil: nothing is read ahead
	tryRead      func(fd uintptr) bool
	readErr      error
	bufferedOnly bool
	waited       bool
	in           *buffer
	unread       []byte // of in

	// mu guards the fields below, and orders writes: crypto/tls also writes during a Read, to answer a key update.
	mu     sync.Mutex
	out    *buffer // nil: writes go straight to the socket
	unsent []byte
}

func (t *transport) Read(p []byte) (int, error) {
	if t.in == nil {
		if t.bufferedOnly {
			return 0, errDrained
		}
		if t.raw == nil {
			return t.Conn.Read(p)
		}
		if err := t.raw.Read(t.tryRead); err != nil {
			return 0, err
		}
		if t.in == nil {
			return 0, t.readErr
		}
	}
	n := copy(p, t.unread)
	if t.unread = t.unread[n:]; len(t.unread) == 0 {
		buffers.Put(t.in)
		t.in, t.unread = nil, nil
	}
	return n, nil
}

// readSocket reports false if nothing has arrived. keeps I1
func (t *transport) readSocket(fd uintptr) bool {
	b := buffers.Get().(*buffer)
	n, err := syscall.Read(Descriptor(fd), b[:])
	for err == syscall.EINTR {
		n, err = syscall.Read(Descriptor(fd), b[:])
	}
	if n > 0 {
		t.in, t.unread = b, b[:n]
		return true
	}
	buffers.Put(b)
	if t.readErr = err; err == nil {
		t.readErr = io.EOF
	}
	t.waited = t.waited || err == syscall.EAGAIN
	return err != syscall.EAGAIN
}

func (t *transport) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.out == nil {
		return t.Conn.Write(p)
	}
	t.unsent = append(t.unsent, p...)
	return len(p), nil
}

// gather holds writes back until flush.
func (t *transport) gather() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.out = buffers.Get().(*buffer)
	t.unsent = t.out[:0]
}

// flush sends what was gathered, unless gathering ended with err.
func (t *transport) flush(err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		_, err = t.Conn.Write(t.unsent)
	}
	buffers.Put(t.out)
	t.out, t.unsent = nil, nil
	return err
}
