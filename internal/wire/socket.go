package wire

import (
	"io"
	"syscall"

	"github.com/quire-log/quire/internal/base/memory"
)

// rawSyscallBytesMax bounds the reads and writes that bypass the Go scheduler. They cannot block, and take
// microseconds. The kernel often runs the client that a write wakes on the same CPU. The scheduler would take that for
// a long system call and start a second thread, which competes with the first. See docs/decisions/0005.
const rawSyscallBytesMax = 16 << 10

// readSocket reads what is available, and reports false if nothing is. Unlike net.Conn.Read, it holds no buffer while
// waiting.
func (c *Conn) readSocket(fd uintptr) bool {
	b := c.in
	if b == nil {
		b = memory.GetBuffer(memory.ClassSize(c.class))
	}
	n, err := readSmall(int(fd), c.readable(b))
	for err == syscall.EINTR {
		n, err = readSmall(int(fd), c.readable(b))
	}
	if n > 0 {
		c.in = b
		c.w += n
		c.peak = max(c.peak, c.w)
		return true
	}
	if c.in == nil {
		memory.PutBuffer(b)
	}
	if err == syscall.EAGAIN {
		c.turn.over = true
		return false
	}
	if c.readErr = err; err == nil {
		c.readErr = io.EOF
	}
	return true
}

// send writes all of p. more means that further bytes follow at once.
func (c *Conn) send(p []byte, more bool) error {
	c.unsent, c.more, c.sendErr = p, more, nil
	err := c.raw.Write(c.trySend)
	c.unsent = nil
	if err == nil {
		err = c.sendErr
	}
	return err
}

// sendSocket writes c.unsent, and reports false if the socket's buffer is full.
func (c *Conn) sendSocket(fd uintptr) bool {
	for len(c.unsent) > 0 {
		var n int
		var err error
		if c.more {
			n, err = sendMore(int(fd), c.unsent)
		} else {
			n, err = writeSmall(int(fd), c.unsent)
		}
		switch {
		case n > 0:
			c.unsent = c.unsent[n:]
		case err == syscall.EINTR:
		case err == syscall.EAGAIN:
			return false
		default:
			if c.sendErr = err; err == nil {
				c.sendErr = io.ErrUnexpectedEOF // a full buffer would be EAGAIN
			}
			return true
		}
	}
	return true
}
