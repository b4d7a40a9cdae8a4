package peer

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// connectionsMax bounds the requests in flight to one address. Further requests wait.
	connectionsMax = 64
	// idleMax is how long an unused connection is reused. Servers close idle connections.
	idleMax = 30 * time.Second
	// trustedFor is how long an unused connection is reused without a check.
	trustedFor = 500 * time.Millisecond
	// requestTimeout bounds a request whose context has no deadline.
	requestTimeout = 30 * time.Second
)

// A Pool reuses connections by Target. It is safe for concurrent use.
type Pool struct {
	dialer *Dialer

	mu     lock.Mutex // guards the fields below and each host's idle list
	hosts  map[Target]*host
	closed bool
}

type host struct {
	slots    chan struct{}
	idle     []idleConn // the most recently used is last
	requests int        // in flight or waiting for a slot
}

type idleConn struct {
	*Conn
	since time.Time
}

// NewPool returns a pool without connections.
func NewPool(d *Dialer) *Pool { return &Pool{dialer: d, hosts: map[Target]*host{}} }

type bufferKey struct{}

// WithBuffer makes Pool.Request read its response into *buffer, which it grows if it must. The response then refers to it.
func WithBuffer(ctx context.Context, buffer *[]byte) context.Context {
	return context.WithValue(ctx, bufferKey{}, buffer)
}

// Request is RequestTo for whichever node has the address.
func (p *Pool) Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	return p.RequestTo(ctx, Target{AnyNode, address}, req)
}

// RequestTo sends req to a node once. The response belongs to the caller.
func (p *Pool) RequestTo(ctx context.Context, to Target, req kmsg.Request) (resp kmsg.Response, err error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
	}
	h := p.enter(to)
	if h == nil {
		return nil, net.ErrClosed
	}
	var c *Conn
	defer func() { p.leave(h, c, err) }()
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c = p.takeLive(ctx, h); c == nil {
		if c, err = p.dialer.ConnectTo(ctx, to); err != nil {
			return nil, err
		}
	}
	if buffer, ok := ctx.Value(bufferKey{}).(*[]byte); ok {
		c.in = *buffer
		resp, err = c.Request(ctx, req)
		*buffer = c.in
	} else {
		resp, err = c.Request(ctx, req)
	}
	c.in, c.out = nil, nil
	return resp, err
}

// enter counts a request to a node, and closes what has been idle for too long.
func (p *Pool) enter(to Target) *host {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	oldest := time.Now().Add(-idleMax)
	for name, h := range p.hosts {
		for len(h.idle) > 0 && h.idle[0].since.Before(oldest) {
			h.idle[0].Close()
			h.idle = h.idle[1:]
		}
		if len(h.idle) == 0 && h.requests == 0 {
			delete(p.hosts, name)
		}
	}
	h := p.hosts[to]
	if h == nil {
		h = &host{slots: make(chan struct{}, connectionsMax)}
		p.hosts[to] = h
	}
	h.requests++
	return h
}

// takeLive returns an idle connection that still works, or nil. The other node may have restarted, and
// the caller's request must not be the one to find out, since it cannot be repeated.
func (p *Pool) takeLive(ctx context.Context, h *host) *Conn {
	c := p.takeIdle(h)
	if c.Conn != nil && time.Since(c.since) > trustedFor {
		ctx, cancel := context.WithTimeout(ctx, p.dialer.Timeout()/2)
		defer cancel()
		if c.renew(ctx) != nil || c.negotiate(ctx) != nil {
			c.Close()
			return nil
		}
	}
	return c.Conn
}

func (p *Pool) takeIdle(h *host) idleConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(h.idle) == 0 {
		return idleConn{}
	}
	c := h.idle[len(h.idle)-1]
	h.idle = h.idle[:len(h.idle)-1]
	return c
}

func (p *Pool) leave(h *host, c *Conn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h.requests--
	if err == nil {
		h.idle = append(h.idle, idleConn{c, time.Now()})
	}
	if err != nil || c.Misdirected() || p.closed { // after a restart of the other node, all idle connections are dead
		h.closeIdle()
	}
}

func (h *host) closeIdle() {
	for _, c := range h.idle {
		c.Close()
	}
	h.idle = nil
}

// Close closes idle connections and refuses new requests. Requests in flight end with their contexts.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, h := range p.hosts {
		h.closeIdle()
	}
}
