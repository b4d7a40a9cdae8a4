package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const bufferMax = 1 << 20

// A stream is one direction of a connection.
type stream struct {
	// mu guards the fields below.
	mu             sync.Mutex
	changed        sync.Cond
	unread         bytes.Buffer
	reader, writer end
}

type end struct {
	closed   bool
	deadline time.Time
}

func newStream() *stream {
	s := &stream{}
	s.changed.L = &s.mu
	return s
}

func (s *stream) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	s.changed.Broadcast()
}

// await waits until ready, unless e is closed or its deadline passes. mu is held. keeps I1
func (s *stream) await(e *end, ready func() bool) error {
	for {
		switch {
		case e.closed:
			return net.ErrClosed
		case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
			return os.ErrDeadlineExceeded
		case ready():
			return nil
		case e.deadline.IsZero():
			s.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(e.deadline), func() { s.change(func() {}) })
			s.changed.Wait()
			timer.Stop()
		}
	}
}

type conn struct {
	in, out       *stream
	local, remote net.Addr
}

// opError has the type by which clients recognize an error that is worth a retry.
func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.await(&s.reader, func() bool { return s.unread.Len() > 0 || s.writer.closed || len(p) == 0 }); err != nil {
		return 0, c.opError("read", err)
	}
	if s.unread.Len() == 0 && s.writer.closed {
		return 0, io.EOF
	}
	s.changed.Broadcast()
	return s.unread.Read(p)
}

// Write takes all of p at once, so concurrent writes do not interleave. keeps I2
func (c *conn) Write(p []byte) (int, error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.await(&s.writer, func() bool { return s.unread.Len() < bufferMax || s.reader.closed }); err != nil {
		return 0, c.opError("write", err)
	}
	if s.reader.closed {
		return 0, c.opError("write", os.NewSyscallError("write", syscall.EPIPE))
	}
	s.changed.Broadcast()
	return s.unread.Write(p)
}

func (c *conn) Close() error {
	c.in.change(func() { c.in.reader.closed = true })
	c.out.change(func() { c.out.writer.closed = true })
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.reader.deadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.change(func() { c.out.writer.deadline = t })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }
