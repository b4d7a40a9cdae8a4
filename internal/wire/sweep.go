package wire

import (
	"errors"
	"net"
	"time"

	"github.com/quire-log/quire/internal/guard"
)

const (
	// sweepMax and sweepMin bound the sweep interval, which is otherwise a fraction of IdleMax.
	sweepMax = time.Second
	sweepMin = 10 * time.Millisecond
	// hangupCheckAfter is how long a handler may run before the sweeper checks that its client is still connected.
	hangupCheckAfter = time.Second
	// unreadAtShutdownMax is how long Shutdown waits for a client that reads nothing, as a consumer does between two polls.
	unreadAtShutdownMax = 5 * time.Second
)

// sweep checks the connections periodically until the server ends. Deadlines on reads and writes would cost a timer per
// request.
func (s *Server) sweep(sockets bool) {
	interval := max(s.limits.IdleMax/8, sweepMin)
	if sockets { // only a socket shows a hangup, and on a fake clock each tick costs a test real time
		interval = min(interval, sweepMax)
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var suspects []*Conn
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-tick.C:
		}
		s.mu.Lock()
		for c := range s.conns {
			if s.clock()-time.Duration(c.since.Load()) > min(s.limits.IdleMax, hangupCheckAfter) {
				suspects = append(suspects, c)
			}
		}
		s.mu.Unlock()
		for _, c := range suspects {
			c.inspect()
		}
		clear(suspects)
		suspects = suspects[:0]
	}
}

// inspect closes a connection that has made no progress for too long, and cancels a handler whose client is gone.
func (c *Conn) inspect() {
	phase := c.phase.Load() // before since, so that a new phase is not charged with the time of the last one
	c.noteProgress(phase)
	c.releaseIdle()
	stalledFor := c.server.clock() - time.Duration(c.since.Load())
	switch {
	case c.starvesOthers(phase, stalledFor):
		c.server.faults.fire(guard.SlowClient,
			"closed a connection: the client stalled with a large request or response while others lacked memory",
			"client", c.nc.RemoteAddr())
		c.cancel()
		c.abort()
	case phase == queued, phase == handling, phase == waiting:
		if stalledFor > hangupCheckAfter && c.socket != nil && hungUp(c.socket) {
			c.cancel()
		}
	case stalledFor > c.server.limits.IdleMax:
		if phase == writing {
			c.server.faults.fire(guard.SlowClient, "closed a connection: the client does not read its responses",
				"client", c.nc.RemoteAddr(), "connections.max.idle.ms", c.server.limits.IdleMax.Milliseconds())
		}
		c.abort()
	}
}

// noteProgress asks the kernel whether the client reads a large response. A write returns only when megabytes have been sent.
func (c *Conn) noteProgress(phase int32) {
	if c.sending.pool.Load() == nil || (phase != writing && phase != reading) {
		return
	}
	if bytes, known := acknowledgedBytes(c.socket); known && c.acknowledged.Swap(bytes) != bytes {
		c.since.Store(int64(c.server.clock()))
	}
}

// awaitConnections returns when the server's goroutines have ended. It ends the writes that make no progress.
func (s *Server) awaitConnections() {
	ended := make(chan struct{})
	go func() {
		s.goroutines.Wait()
		close(ended)
	}()
	tick := time.NewTicker(unreadAtShutdownMax / 20)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
			s.endStalledWrites()
		}
	}
}

func (s *Server) endStalledWrites() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.phase.Load() != writing || s.clock()-time.Duration(c.since.Load()) < unreadAtShutdownMax {
			continue
		}
		if err := c.nc.SetWriteDeadline(time.Unix(1, 0)); err != nil && !errors.Is(err, net.ErrClosed) {
			s.faults.report("failed to close a connection", "client", c.nc.RemoteAddr(), "error", err)
		}
	}
}
