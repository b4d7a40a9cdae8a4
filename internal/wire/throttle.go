package wire

import (
	"net"
	"time"
)

// Throttle makes the connection handle no further request for d. The response to this one is not delayed (KIP-219).
func (r *Request) Throttle(d time.Duration) {
	if r.Conn != nil {
		r.Conn.muted = max(r.Conn.muted, d)
	}
	r.Client().Throttled(d)
}

// Busy is how long the request was handled until now, or until it began to wait.
func (r *Request) Busy(now time.Time) time.Duration {
	if !r.waitsSince.IsZero() {
		now = r.waitsSince
	}
	return now.Sub(r.Received)
}

// awaitUnmuted sends the buffered responses and waits for the throttle time, unless the client is gone.
func (c *Conn) awaitUnmuted() {
	c.flushBeforeWait()
	if c.r == c.w {
		c.releaseInput()
	}
	c.enter(handling)
	select {
	case <-time.After(c.muted):
	case <-c.ctx.Done():
	}
	c.muted = 0
}

// overRateMax bounds the connections that wait to be closed. Further ones are closed at once.
const overRateMax = 32

// refuseOverRate reports whether a new connection exceeds its address's creation rate, and then closes it after the throttle time.
func (s *Server) refuseOverRate(nc net.Conn) bool {
	throttle := s.ConnectionLimits().ThrottleIP
	if throttle == nil {
		return false
	}
	delay := throttle(remoteIP(nc), time.Now())
	if delay == 0 {
		return false
	}
	s.faults.report("refused a connection: the address exceeds its connection_creation_rate quota", "address", remoteIP(nc))
	if s.overRate.Add(1) > overRateMax {
		delay = 0
	}
	time.AfterFunc(delay, func() {
		nc.Close()
		s.overRate.Add(-1)
	})
	return true
}
