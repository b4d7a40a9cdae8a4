package wire

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// Limits bound what connections may do. Zero means Kafka's default.
type Limits struct {
	RequestBytesMax int32          // socket.request.max.bytes
	IdleMax         time.Duration  // connections.max.idle.ms; also for a client that does not read
	Memory          *memory.Budget // nil: a budget of the server's own
	// IsNode, if not nil, tells by a request's header and session that another node of the cluster sent it.
	IsNode func(*Request) bool

	// OnLogin, if not nil, gets the outcome of each SASL login and TLS handshake (mechanism "SSL"), on the connection's goroutine.
	// After a failure, user is the name that the client claimed, if any.
	OnLogin func(c *Conn, mechanism, user string, err error)
}

func (l *Limits) setDefaults() {
	if l.Memory == nil {
		l.Memory = memory.NewBudget(memory.Limit())
	}
	if l.RequestBytesMax <= 0 {
		l.RequestBytesMax = 104857600
	}
	if l.IdleMax <= 0 {
		l.IdleMax = 600 * time.Second
	}
}

// A Listener is a named listening socket with its security settings.
type Listener struct {
	Name     string // such as PLAINTEXT
	Listener net.Listener
	Login    *Login              // nil without SASL
	TLS      *tlsconfig.Reloader // nil: plaintext
}

// An API is a request key with its supported versions and its handler.
type API struct {
	Key      int16
	Min, Max int16
	Handle   Handler
	// Quick means that the handler calls Request.Waits before it waits, so earlier responses may stay buffered while it
	// runs.
	Quick bool
	// Pipelined means that its requests are handled while Deferred responses to earlier ones are pending.
	Pipelined bool
}

// A Handler answers one request. ctx ends when the server shuts down or the connection is known to be dead.
// It runs on the connection's goroutine and may wait.
type Handler func(ctx context.Context, req *Request) Response

// A Server serves the APIs of its table on listeners.
type Server struct {
	limits       Limits
	apis         map[int16]*API
	flexibleFrom map[int16]int16 // the first version of a key with the compact types
	faults       faultLog
	start        time.Time
	ids          atomic.Uint64
	overRate     atomic.Int32 // refused connections that are not closed yet
	draining     atomic.Bool
	rounds       rounds
	traffic      traffic

	ctx    context.Context // ends with Shutdown; the parent of each connection's context
	cancel context.CancelFunc

	// goroutines are those of connections and the sweeper.
	goroutines sync.WaitGroup

	// mu guards the fields below. No lock is taken under it.
	mu        lock.Mutex
	changed   sync.Cond // a connection ended, or the server closes
	listeners map[net.Listener]struct{}
	conns     map[*Conn]struct{}
	admission
	sweeping bool
	closed   bool

	signing sync.Map // by listener: see signingTurns
}

// NewServer returns a server for a table of APIs. It logs client errors to log, at a limited rate.
func NewServer(apis []API, l Limits, log *slog.Logger) *Server {
	l.setDefaults()
	s := &Server{
		limits: l, apis: map[int16]*API{}, flexibleFrom: map[int16]int16{}, start: time.Now(),
		listeners: map[net.Listener]struct{}{}, conns: map[*Conn]struct{}{}, admission: newAdmission(),
	}

	s.changed.L = &s.mu
	s.faults.log = log
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for _, a := range apis {
		s.apis[a.Key] = &a
		s.flexibleFrom[a.Key] = firstFlexible(a.Key)
	}
	return s
}

// firstFlexible finds the first version of an API's requests that has compact types and header v2.
func firstFlexible(key int16) int16 {
	req := kmsg.RequestForKey(key)
	if req == nil {
		return math.MaxInt16
	}
	for v := int16(0); v <= req.MaxVersion(); v++ {
		req.SetVersion(v)
		if req.IsFlexible() {
			return v
		}
	}
	return math.MaxInt16
}

func (s *Server) headerFlexibleFrom(key int16) (int16, bool) {
	v, ok := s.flexibleFrom[key]
	return v, ok
}

const (
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)

// Serve accepts on l until Shutdown, which closes it; it may be called for several listeners. It returns nil after Shutdown.
func (s *Server) Serve(l Listener) error {
	if !s.addListener(l.Listener) {
		return l.Listener.Close()
	}
	backoff := acceptBackoffMin
	for !s.draining.Load() {
		nc, err := l.Listener.Accept()
		switch {
		case err == nil:
			backoff = acceptBackoffMin
			s.throttle(l.Name)
			if !s.refuseOverRate(nc) {
				s.admit(l, nc)
			}
		case s.draining.Load():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("listener %s: %w", l.Name, err)
		default:
			// The process is out of descriptors, or the client has already gone. Both can pass.
			s.faults.report("failed to accept a connection", "listener", l.Name, "error", err, "retry_in", backoff)
			select {
			case <-time.After(backoff):
			case <-s.ctx.Done():
				return nil
			}
			backoff = min(2*backoff, acceptBackoffMax)
		}
	}
	return nil
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.listeners[l] = struct{}{}
	if !s.sweeping {
		s.sweeping = true
		_, inMemory := l.(*memnet.Listener)
		s.goroutines.Go(func() { s.sweep(!inMemory) })
	}
	return true
}

// Connections returns the number of open connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Shutdown closes the listeners, cancels waiting handlers, and returns when all connections have ended. Responses that
// are being written may finish while their clients read them, until ctx ends; then it returns ctx's error. Requests whose
// handler has not started get no response.
func (s *Server) Shutdown(ctx context.Context) error {
	s.draining.Store(true)
	s.mu.Lock()
	s.closed = true
	for l := range s.listeners {
		l.Close()
	}
	// The deadline ends current and later reads. Writes continue.
	for c := range s.conns {
		c.nc.SetReadDeadline(time.Unix(1, 0))
	}
	s.changed.Broadcast()
	s.mu.Unlock()
	s.cancel()

	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for c := range s.conns {
			c.nc.Close()
		}
	})
	s.awaitConnections()
	if err := s.rounds.poller.close(); stop() {
		return err
	}
	return ctx.Err()
}

// clock returns the monotonic time since NewServer.
func (s *Server) clock() time.Duration { return time.Since(s.start) }
