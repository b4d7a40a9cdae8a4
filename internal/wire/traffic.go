package wire

import (
	"maps"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
)

// traffic counts the bytes of a server. A socket takes megabytes at once, and may need seconds to send them. So after a large response,
// the kernel is asked what has arrived.
type traffic struct {
	sent, received atomic.Int64

	mu lock.Mutex
	// draining has the acknowledged bytes that are counted already. A connection leaves it when it is idle or closed.
	draining map[*Conn]uint64
}

// countSent is called before a write.
func (c *Conn) countSent(bytes int64) {
	if c.draining.Load() {
		return
	}
	t := &c.server.traffic
	if bytes <= copyRegionBytesMax || c.socket == nil || !t.watch(c) {
		t.sent.Add(bytes)
	}
}

// watch reports whether the kernel counts for a connection from now on. It does not if nobody asks for the server's Traffic.
func (t *traffic) watch(c *Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.draining == nil || len(t.draining) >= drainingMax {
		return false
	}
	acknowledged, known := acknowledgedBytes(c.socket)
	if known {
		t.draining[c] = acknowledged
		c.draining.Store(true)
	}
	return known
}

// drainingMax bounds the system calls of Traffic. The writes of so many connections are spread evenly enough.
const drainingMax = 128

// Traffic returns roughly how many bytes the server has sent and received.
func (s *Server) Traffic() (sent, received int64) {
	t := &s.traffic
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.draining == nil {
		t.draining = map[*Conn]uint64{}
	}
	maps.DeleteFunc(t.draining, func(c *Conn, before uint64) bool {
		acknowledged, open := acknowledgedBytes(c.socket)
		if !open || (acknowledged == before && !hasQueuedBytes(c.socket)) {
			c.draining.Store(false)
			return true
		}
		t.sent.Add(int64(acknowledged - before))
		t.draining[c] = acknowledged
		return false
	})
	return t.sent.Load(), t.received.Load()
}
