package wire

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/security/tlsio"
)

const (
	// preallocateBytesMax bounds the buffer that is allocated in one step for a frame, because the connection has sent
	// one as large before.
	preallocateBytesMax = 4 << 20
	// growBytesMin is the size to which a buffer may grow however little of a frame has arrived.
	growBytesMin = 4 * 4096
	// shrinkAfterReads is how many oversized read buffers in a row make a connection take smaller ones.
	shrinkAfterReads = 16
)

// A frameError is a frame size that no Kafka client sends.
type frameError struct {
	size int32
	hint string // the protocol that the bytes resemble, if any
}

func (e *frameError) Error() string {
	if e.hint != "" {
		return fmt.Sprintf("not a Kafka request: it looks like %s", e.hint)
	}
	return fmt.Sprintf("invalid or too large request size: %d bytes", e.size)
}

// nextFrame returns the next request without its size prefix, valid until the next call. It sends buffered responses
// before it reads.
func (c *Conn) nextFrame() ([]byte, error) {
	c.request.TooLarge = false
	for {
		need := 4
		if have := c.w - c.r; have >= 4 {
			size := int32(binary.BigEndian.Uint32(c.in.B[c.r:]))
			if size < 0 || size > c.frameMax() {
				return nil, &frameError{size, looksLike(c.in.B[c.r : c.r+4])}
			}
			need = 4 + int(size)
			if have >= need {
				frame := c.in.B[c.r+4 : c.r+need : c.r+need]
				c.r += need
				c.largestFrame = min(max(c.largestFrame, need), preallocateBytesMax)
				c.noteUpload(false)
				return frame, nil
			}
			c.noteUpload(have >= 6 && kmsg.Key(binary.BigEndian.Uint16(c.in.B[c.r+4:])) == kmsg.Produce)
		}
		if err := c.flush(); err != nil {
			return nil, err
		}
		if c.server.draining.Load() {
			return nil, errShuttingDown
		}
		allowed, err := c.reserveFrame(need)
		if errors.Is(err, memory.ErrTooLarge) {
			defer c.noteUpload(false)
			return c.skimProduce(need, err)
		}
		if err != nil {
			return nil, err
		}
		c.prepareRead(allowed)
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
}

// prepareRead makes space for more of a frame of need bytes, or releases an empty buffer. keeps I2, I4
func (c *Conn) prepareRead(need int) {
	if c.in == nil {
		return
	}
	have := c.w - c.r
	if have == 0 {
		c.releaseInput()
		return
	}
	if c.r+need <= len(c.in.B) {
		return
	}
	grown := min(need, max(4*have, growBytesMin, c.largestFrame))
	if allowed := grown; allowed > preallocateBytesMax {
		// Steps that are counted back from the whole frame leave the least garbage.
		for grown = need; grown > allowed; {
			grown = (grown + 3) / 4
		}
	}
	if grown <= len(c.in.B) {
		copy(c.in.B, c.in.B[c.r:c.w])
	} else {
		b := memory.GetBuffer(grown)
		copy(b.B, c.in.B[c.r:c.w])
		memory.PutBuffer(c.in)
		c.in, c.peak = b, 0
		c.class = max(c.class, memory.ClassFor(min(grown, preallocateBytesMax)))
		c.oversized = 0
	}
	c.r, c.w = 0, have
}

// releaseInput returns an empty read buffer to its pool.
func (c *Conn) releaseInput() {
	if c.in == nil {
		return
	}
	c.adaptBufferClass()
	c.releaseFrame()
	memory.PutBuffer(c.in)
	c.in, c.r, c.w, c.peak = nil, 0, 0, 0
}

// adaptBufferClass sizes the next read buffer by how full this one got. A client that pipelines requests gets a buffer
// for several.
func (c *Conn) adaptBufferClass() {
	const severalMax = 4 // 64 KiB
	switch {
	case c.peak == len(c.in.B) && c.class < severalMax:
		c.class, c.oversized = c.class+1, 0
	case c.class > 0 && c.peak <= memory.ClassSize(c.class-1):
		if c.oversized++; c.oversized >= shrinkAfterReads {
			c.class, c.oversized = c.class-1, 0
		}
	default:
		c.oversized = 0
	}
}

// fill reads the available bytes, and waits if there are none. It holds no buffer while it waits for a new request.
func (c *Conn) fill() error {
	c.enter(reading)
	c.turn.read = true
	defer func(before int) { c.server.traffic.received.Add(int64(c.w - before)) }(c.w)
	if c.raw != nil {
		c.readErr = nil
		if err := c.raw.Read(c.tryRead); err != nil {
			return err
		}
		return c.readErr
	}
	if secure, ok := c.stream.(*tlsio.Conn); ok {
		defer func() { c.turn.over = c.turn.over || secure.Waited() }()
	}
	if c.in == nil {
		n, err := c.stream.Read(c.first[:])
		if n > 0 {
			c.in = memory.GetBuffer(memory.ClassSize(c.class))
			c.w = copy(c.in.B, c.first[:n])
			return nil
		}
		return err
	}
	n, err := c.stream.Read(c.readable(c.in))
	c.w += n
	c.peak = max(c.peak, c.w)
	if n > 0 {
		return nil
	}
	return err
}
