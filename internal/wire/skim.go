package wire

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/quire-log/quire/internal/base/memory"
)

const (
	produceKey = 0
	// Produce has a transactional id from the first of these versions on, and topic ids instead of names from the second.
	produceTransactionsMin, produceTopicIDsMin = 3, 13
	// skimmedBytesMax bounds a request without its records. It has room for more than 10,000 partitions.
	skimmedBytesMax = freeWorkBytes
)

// A skimmer reads a frame that does not fit in memory, and keeps parts of it.
type skimmer struct {
	conn     *Conn
	left     int // unread bytes of the frame
	flexible bool
	kept     []byte
	err      error
}

// skimProduce reads the frame of size bytes whose start is buffered, and returns it with empty records. Its handler can then give
// each partition an error code. A producer would take a closed connection for a fault of the network, and send the request again.
// For any other API it returns refusal.
func (c *Conn) skimProduce(size int, refusal error) ([]byte, error) {
	req := &c.request
	if req.parseHeader(c.in.B[c.r+4:c.w], c.server.headerFlexibleFrom) != nil || req.Key != produceKey {
		return nil, refusal
	}
	c.releaseFrame()
	c.r += 4
	s := skimmer{conn: c, left: size - 4, flexible: req.flexible}
	s.keep(c.w - c.r - len(req.Body))
	if req.Version >= produceTransactionsMin {
		s.keep(s.length(2))
	}
	s.keep(2 + 4) // acks and timeout
	for topics := s.length(4); topics > 0 && s.err == nil; topics-- {
		if req.Version >= produceTopicIDsMin {
			s.keep(16)
		} else {
			s.keep(s.length(2))
		}
		for partitions := s.length(4); partitions > 0 && s.err == nil; partitions-- {
			s.keep(4)
			s.dropRecords()
			s.tags()
		}
		s.tags()
	}
	s.tags()
	s.read(s.left, false)
	req.TooLarge = true
	return s.kept, s.err
}

// read consumes n bytes of the frame.
func (s *skimmer) read(n int, keep bool) {
	if n > s.left {
		s.err = cmp.Or(s.err, errShort)
	} else if keep && len(s.kept)+n > skimmedBytesMax {
		s.err = cmp.Or(s.err, memory.ErrTooLarge)
	}
	for c := s.conn; n > 0 && s.err == nil; {
		if c.r == c.w {
			c.r, c.w = 0, 0
			s.err = c.fill()
		}
		step := min(n, c.w-c.r)
		if keep {
			s.kept = append(s.kept, c.in.B[c.r:c.r+step]...)
		}
		c.r += step
		s.left -= step
		n -= step
	}
}

// keep consumes and returns n bytes, or fewer after an error.
func (s *skimmer) keep(n int) []byte {
	at := len(s.kept)
	s.read(n, true)
	return s.kept[at:]
}

func (s *skimmer) uvarint() int {
	for at := len(s.kept); s.err == nil; {
		s.keep(1)
		if value, n := binary.Uvarint(s.kept[at:]); n < 0 || value > math.MaxInt32 {
			s.err = errShort
		} else if n > 0 {
			return int(value)
		}
	}
	return 0
}

// length consumes the length of a string or array, which has width bytes unless it is compact. That of null is negative.
func (s *skimmer) length(width int) int {
	if s.flexible {
		return s.uvarint() - 1
	}
	field := Reader{Src: s.keep(width)}
	if width == 2 {
		return int(field.Int16())
	}
	return int(field.Int32())
}

func (s *skimmer) dropRecords() {
	at := len(s.kept)
	s.read(s.length(4), false)
	if s.flexible {
		s.kept = append(s.kept[:at], 1)
	} else {
		s.kept = append(s.kept[:at], 0, 0, 0, 0)
	}
}

func (s *skimmer) tags() {
	if !s.flexible {
		return
	}
	for count := s.uvarint(); count > 0 && s.err == nil; count-- {
		s.uvarint()
		s.keep(s.uvarint())
	}
}
