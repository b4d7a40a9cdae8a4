package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/security/tlsio"
)

const (
	// responseBufferBytes is the size at which buffered responses are sent.
	responseBufferBytes = 64 << 10
	// copyRegionBytesMax is the largest file region that is copied into the response buffer. Up to there, a copy costs
	// less than a separate sendfile call.
	copyRegionBytesMax = 32 << 10
	// sendfileStepBytes is how much of a region is sent between two reports of progress to the sweeper.
	sendfileStepBytes = 1 << 20
)

// begin reserves a response's size prefix, and finish fills it in. more counts bytes that are not in c.out yet.
func (c *Conn) begin() (at int) {
	if c.outBuf == nil {
		c.outBuf = memory.GetBuffer(memory.ClassSize(0))
		c.out = c.outBuf.B[:0]
	}
	at = len(c.out)
	c.out = append(c.out, 0, 0, 0, 0)
	return at
}

func (c *Conn) finish(at int, more int64) {
	binary.BigEndian.PutUint32(c.out[at:], uint32(int64(len(c.out)-at-4)+more))
}

// appendBody buffers a body's bytes and small regions. It sends a large region without copying, after what is buffered.
func (c *Conn) appendBody(req *Request, b *Body) error {
	at := c.begin()
	c.out = appendResponseHeader(c.out, req.CorrelationID, req.Key, req.flexible)
	c.finish(at, b.Len())
	if err := c.prepareSend(b.Len(), b.regions); err != nil {
		return err
	}
	done := 0
	for _, p := range b.regions {
		if err := c.appendBytes(b.Buf[done:p.at]); err != nil {
			return err
		}
		done = p.at
		var err error
		if c.stream != c.nc || c.way != spliced {
			err = c.copyRegion(p.region)
		} else if p.region.Len <= copyRegionBytesMax {
			err = c.appendRegion(p.region)
		} else {
			err = c.sendRegion(p.region)
		}
		if err != nil {
			return err
		}
	}
	return c.appendBytes(b.Buf[done:])
}

// appendBytes buffers p, or sends it if it is large.
func (c *Conn) appendBytes(p []byte) error {
	if len(p) < responseBufferBytes {
		space, err := c.flushAndExtend(len(p))
		copy(space, p)
		return err
	}
	if err := c.flush(); err != nil {
		return err
	}
	return c.write(p)
}

// flushAndExtend is extend, but first sends the buffered responses if they would grow too large.
func (c *Conn) flushAndExtend(n int) ([]byte, error) {
	if len(c.out)+n > 2*responseBufferBytes {
		if err := c.flush(); err != nil {
			return nil, err
		}
	}
	return c.extend(n), nil
}

// extend adds n bytes to out, for the caller to fill.
func (c *Conn) extend(n int) []byte {
	if c.outBuf == nil || cap(c.out)-len(c.out) < n {
		// Unlike append, this takes the larger buffer from a pool.
		b := memory.GetBuffer(len(c.out) + n)
		out := append(b.B[:0], c.out...)
		memory.PutBuffer(c.outBuf)
		c.outBuf, c.out = b, out
	}
	at := len(c.out)
	c.out = c.out[:at+n]
	return c.out[at:]
}

func (c *Conn) appendRegion(r vfs.Region) error {
	space, err := c.flushAndExtend(int(r.Len))
	if err != nil {
		return err
	}
	return readRegion(r, space)
}

// copyRegion sends a region in full TLS batches, or in the steps of a paced response. Its last part is sent with what follows.
func (c *Conn) copyRegion(r vfs.Region) error {
	batchBytes := tlsio.BatchMax
	if c.way == paced && c.stream != c.nc {
		batchBytes = tlsio.RecordMax // encryption needs a second buffer
	} else if c.way == paced {
		batchBytes = pacedStepBytes
	}
	for r.Len > 0 {
		if len(c.out) >= batchBytes {
			if err := c.flush(); err != nil {
				return err
			}
		}
		n := min(r.Len, int64(batchBytes-len(c.out)))
		if err := readRegion(r, c.extend(int(n))); err != nil {
			return err
		}
		r.Pos, r.Len = r.Pos+n, r.Len-n
	}
	return nil
}

// readRegion fills p from the start of r.
func readRegion(r vfs.Region, p []byte) error {
	if n, err := r.File.ReadAt(p, r.Pos); n < len(p) {
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("reading %s at %d: %w", r.File.Name(), r.Pos, err)
	}
	return nil
}

func (c *Conn) sendRegion(r vfs.Region) error {
	if err := c.flushBeforeRegion(); err != nil {
		return err
	}
	for r.Len > 0 {
		c.enter(writing)
		step := r
		step.Len = min(step.Len, sendfileStepBytes)
		c.countSent(step.Len)
		if _, err := step.WriteTo(c.nc); err != nil {
			return fmt.Errorf("%w: %s at %d: %w", errSend, r.File.Name(), r.Pos, err)
		}
		r.Pos, r.Len = r.Pos+step.Len, r.Len-step.Len
	}
	return nil
}

// flush sends the buffered responses and releases their buffer.
func (c *Conn) flush() error {
	if c.outBuf == nil {
		return nil
	}
	var err error
	if len(c.out) > 0 {
		err = c.write(c.out)
	}
	memory.PutBuffer(c.outBuf) // if append outgrew it, the larger slice is left to the garbage collector
	c.outBuf, c.out = nil, nil
	return err
}

// flushBeforeRegion is flush, but lets the kernel join the bytes with the region that follows.
func (c *Conn) flushBeforeRegion() error {
	if c.raw != nil && len(c.out) > 0 {
		c.enter(writing)
		c.countSent(int64(len(c.out)))
		if err := c.send(c.out, true); err != nil {
			return fmt.Errorf("%w: %w", errSend, err)
		}
		c.out = c.out[:0]
	}
	return c.flush()
}

func (c *Conn) write(p []byte) error {
	c.enter(writing)
	c.countSent(int64(len(p)))
	var err error
	if c.raw != nil && len(p) <= rawSyscallBytesMax {
		err = c.send(p, false)
	} else {
		_, err = c.stream.Write(p)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errSend, err)
	}
	return nil
}

// flushBeforeWait sends the buffered responses. A failure cancels c.ctx.
func (c *Conn) flushBeforeWait() {
	if len(c.out) == 0 {
		return
	}
	if c.flush() != nil {
		c.cancel()
	}
	c.enter(handling)
}
