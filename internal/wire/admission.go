package wire

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
)

// Unlimited is the default of every connection limit. A limit of zero admits no connection.
const Unlimited = math.MaxInt32

// A ConnectionQuota limits the connections of the server or of one listener. Further connections wait in the listen backlog.
type ConnectionQuota struct {
	Max          int // max.connections
	CreationRate int // max.connection.creation.rate, per second
}

// ConnectionLimits say which connections a server admits.
type ConnectionLimits struct {
	ConnectionQuota
	Listeners map[string]ConnectionQuota // by listener name
	// Exempt names the listeners that the server-wide quota does not hold back, so that clients cannot lock out other nodes.
	Exempt []string

	PerIP          int                // max.connections.per.ip: a further connection is closed at once
	PerIPOverrides map[netip.Addr]int // max.connections.per.ip.overrides
	// ThrottleIP, if not nil, counts a new connection. If it returns a time, the connection is closed after it.
	ThrottleIP func(netip.Addr, time.Time) time.Duration
}

// admission is the state behind ConnectionLimits. Server.mu guards it.
type admission struct {
	quotas      ConnectionLimits
	perIP       map[netip.Addr]int
	perListener map[string]int
	waiting     map[string]int           // the accepted connections that wait for a slot, by listener name
	rates       map[string]*rate.Limiter // by listener name; "" is the server's
}

func newAdmission() admission {
	return admission{
		quotas: ConnectionLimits{ConnectionQuota: ConnectionQuota{Unlimited, Unlimited}, PerIP: Unlimited},
		perIP:  map[netip.Addr]int{}, perListener: map[string]int{}, waiting: map[string]int{},
	}
}

// ConnectionLimits returns the limits in effect.
func (s *Server) ConnectionLimits() ConnectionLimits {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.quotas
}

// SetConnectionLimits changes the limits for new connections. Existing connections stay open.
func (s *Server) SetConnectionLimits(l ConnectionLimits) {
	rates := map[string]*rate.Limiter{"": rate.NewLimiter(rate.Limit(l.CreationRate), l.CreationRate)}
	for name, q := range l.Listeners {
		rates[name] = rate.NewLimiter(rate.Limit(q.CreationRate), q.CreationRate)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.quotas, s.rates = l, rates
	s.changed.Broadcast()
}

// throttleMax is the longest that a creation rate delays one connection: Kafka's default quota window.
const throttleMax = time.Second

// creationDelay counts a new connection and returns how long the creation rates delay it.
func (s *Server) creationDelay(listener string, now time.Time) (delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, r := range s.rates {
		if name == listener || name == "" && !slices.Contains(s.quotas.Exempt, listener) {
			delay = max(delay, r.ReserveN(now, 1).DelayFrom(now))
		}
	}
	return min(delay, throttleMax)
}

func (s *Server) throttle(listener string) {
	if delay := s.creationDelay(listener, time.Now()); delay > 0 {
		select {
		case <-time.After(delay):
		case <-s.ctx.Done():
		}
	}
}

// reachedLimit returns the setting that allows a listener no further connection, as KEY=VALUE, or "". mu is held.
func (s *Server) reachedLimit(listener string) string {
	if q, ok := s.quotas.Listeners[listener]; ok && s.perListener[listener] >= q.Max {
		return fmt.Sprintf("listener.name.%s.max.connections=%d", strings.ToLower(listener), q.Max)
	}
	if len(s.conns) >= s.quotas.Max && !slices.Contains(s.quotas.Exempt, listener) {
		return fmt.Sprint("max.connections=", s.quotas.Max)
	}
	return ""
}

// BlockingLimits returns the settings for which new connections are waiting now, as KEY=VALUE by listener name.
func (s *Server) BlockingLimits() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	limits := map[string]string{}
	for listener, n := range s.waiting {
		if limit := s.reachedLimit(listener); n > 0 && limit != "" {
			limits[listener] = limit
		}
	}
	return limits
}

// hasSlot reports whether a listener may have one more connection. mu is held.
func (s *Server) hasSlot(listener string) bool {
	if s.reachedLimit(listener) != "" {
		return false
	}
	descriptors := vfs.ProcessBudget().Connections // prlimit can change it at any time
	if slices.Contains(s.quotas.Exempt, listener) {
		return len(s.conns) < descriptors
	}
	return len(s.conns) < descriptors-descriptors/16 // the rest is for exempt listeners
}

func remoteIP(nc net.Conn) netip.Addr {
	if a, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// admit waits for a free slot and starts serving a connection, or closes it if its address has too many.
func (s *Server) admit(l Listener, nc net.Conn) {
	ip := remoteIP(nc)
	s.mu.Lock()
	defer s.mu.Unlock()
	if limit := s.reachedLimit(l.Name); limit != "" {
		s.faults.fire(guard.ConnectionLimit, "new connections wait until others close", "listener", l.Name, "limit", limit)
	} else if !s.hasSlot(l.Name) {
		s.faults.fire(guard.ConnectionLimit, "new connections wait until others close", "listener", l.Name, "limit", "file descriptors")
	}
	for !s.closed && !s.hasSlot(l.Name) {
		s.waiting[l.Name]++
		s.changed.Wait()
		s.waiting[l.Name]--
	}
	limit, overridden := s.quotas.PerIPOverrides[ip]
	if !overridden {
		limit = s.quotas.PerIP
	}
	if s.closed || s.perIP[ip] >= limit {
		nc.Close()
		if !s.closed {
			s.faults.fire(guard.ConnectionLimit, "refused a connection: too many from this address",
				"address", ip, "max.connections.per.ip", limit)
		}
		return
	}
	c := newConn(s, l, nc, ip)
	s.conns[c] = struct{}{}
	s.perIP[ip]++
	s.perListener[l.Name]++
	if l.TLS != nil {
		s.goroutines.Go(func() { c.serveTLS(l.TLS.Config()) })
		return
	}
	s.goroutines.Go(c.serve)
}

// forget frees the slot of a closed connection.
func (s *Server) forget(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.perListener[c.listener]--
	if s.perIP[c.ip]--; s.perIP[c.ip] == 0 {
		delete(s.perIP, c.ip)
	}
	s.changed.Broadcast()
}
