package wire

import (
	"runtime"
	"time"
)

// While other connections are busy, a turn covers the requests of one read, and ends after turnShared at the latest.
// A connection that is alone looks for others every turnAlone.
const (
	turnShared = 200 * time.Microsecond
	turnAlone  = time.Millisecond
)

// A turn is the time for which a connection has been served since it last waited for its socket.
type turn struct {
	start time.Duration // by the server's clock
	over  bool          // the next request starts a new turn
	read  bool          // the next request was not in the buffer
	alone bool          // no other connection got a turn during the last yield

	admitted chan struct{} // by a round; nil until it first joins one
}

// takeTurn is called before a request is handled. At the end of a turn, it lets other connections go first. keeps I8
func (c *Conn) takeTurn(now time.Duration) {
	t, s := &c.turn, c.server
	limit := turnShared
	if t.alone {
		limit = turnAlone
	} else if t.read {
		limit = 0
	}
	if t.read = false; !t.over && now-t.start < limit {
		return
	}
	if !t.over || c.socket != nil && s.rounds.required(now) {
		c.flushBeforeWait() // keeps I5
		before := s.rounds.turns.Load()
		if c.socket == nil {
			runtime.Gosched()
		} else if err := s.rounds.join(t); err != nil {
			s.faults.report("cannot share time evenly between connections", "error", err)
			runtime.Gosched()
		}
		c.request.Received = time.Now() // the wait does not count toward the request quota
		t.alone, now = s.rounds.turns.Load() == before, c.request.Received.Sub(s.start)
	}
	s.rounds.turns.Add(1)
	t.start, t.over = now, false
}
