package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/tlsio"
	"github.com/quire-log/quire/internal/wire/clients"
)

const (
	// A connection counts as busy after busyRequestCount requests without a pause of idleAfter between them.
	idleAfter        = 100 * time.Millisecond
	busyRequestCount = 8
)

// Phases of a connection, for the sweeper.
const (
	reading int32 = iota
	handling
	writing
	queued  // for memory
	waiting // for records or replicas, as long as the client has asked
)

// A Conn is one client connection.
type Conn struct {
	// HandlerState is what the handlers keep between requests. A deferred response must not use it.
	HandlerState any
	// Client is the connection's row in the table of clients, or nil. A deferred response must not use the field.
	Client *clients.Client

	id       uint64
	server   *Server
	listener string
	nc       net.Conn
	stream   net.Conn // carries the requests: nc, or TLS over it
	ip       netip.Addr
	socket   syscall.RawConn // of nc; nil if that is not a TCP socket
	raw      syscall.RawConn // of stream; nil if that is not a TCP socket
	ctx      context.Context // ends when the client is gone, or with the server
	cancel   context.CancelFunc
	software atomic.Pointer[[2]string]

	lastKey atomic.Int32 // of its last request

	phase atomic.Int32
	since atomic.Int64 // the server's clock, in ns, when the phase began or bytes last moved

	frame, work holding   // the memory of the request's bytes, and of its handling and response
	parked      holding   // both of those, while the request waits for something else
	sending     sendQueue // what the socket holds of responses
	state       holding   // HandlerState

	acknowledged atomic.Uint64 // bytes that the client had received at the last sweep
	draining     atomic.Bool   // see traffic
	uploadBegan  atomic.Int64  // the server's clock when a produce request began to arrive, or 0 once it is whole

	// The rest belongs to the connection's goroutine.
	request   Request
	muted     time.Duration // the throttle time before the next request
	turn      turn
	busyCount int8                  // requests since the last pause of idleAfter, up to busyRequestCount
	later     *later                // what the response to request waits for, or nil
	tryRead   func(fd uintptr) bool // c.readSocket, stored to avoid an allocation per read
	readErr   error
	trySend   func(fd uintptr) bool // c.sendSocket
	unsent    []byte                // the bytes that trySend has still to send
	more      bool                  // a file region follows, so the kernel should not send a short packet
	sendErr   error
	first     [4]byte // receives the start of a request if raw is nil, so that waiting holds no buffer

	in        *memory.Buffer // nil while no bytes are buffered
	r, w      int            // in.B[r:w] is received and not yet handled
	class     int8           // the size class of the next buffer
	oversized int            // buffers in a row that were larger than needed
	peak      int            // the most bytes that in has held

	reserved     int // size of the frame that reserveFrame has admitted, or 0
	largestFrame int // the largest complete frame so far, up to preallocateBytesMax

	principal    auth.Principal
	staleAnswers int8
	session      *session // nil unless the listener uses SASL

	pipeline *pipeline      // nil until a response is deferred
	outBuf   *memory.Buffer // the pooled buffer behind out
	out      []byte         // buffered responses
	way      sendWay        // see prepareSend
}

func newConn(s *Server, l Listener, nc net.Conn, ip netip.Addr) *Conn {
	c := &Conn{id: s.ids.Add(1), server: s, listener: l.Name, nc: nc, stream: nc, ip: ip,
		principal: auth.Anonymous, turn: turn{over: true}}
	if l.Login != nil {
		c.session = &session{login: l.Login}
	}
	if sc, ok := nc.(*net.TCPConn); ok && tlsio.RawSockets {
		c.raw, _ = sc.SyscallConn()
		c.socket = c.raw
	}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.tryRead, c.trySend = c.readSocket, c.sendSocket
	c.lastKey.Store(int32(apiVersionsKey))
	c.enter(reading)
	return c
}

func (c *Conn) ID() uint64           { return c.id }
func (c *Conn) Listener() string     { return c.listener }
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }
func (c *Conn) LocalAddr() net.Addr  { return c.nc.LocalAddr() } // the address that the client dialled

// ClientSoftware returns the name and version from ApiVersions v3 or later. They are empty until then.
func (c *Conn) ClientSoftware() (name, version string) {
	if p := c.software.Load(); p != nil {
		return p[0], p[1]
	}
	return "", ""
}

// softwareMax bounds the stored name and version, which the client chooses and the connection keeps.
const softwareMax = 128

func (c *Conn) SetClientSoftware(name, version string) {
	// The arguments may point into the request's buffer.
	name, version = name[:min(len(name), softwareMax)], version[:min(len(version), softwareMax)]
	c.software.Store(&[2]string{strings.Clone(name), strings.Clone(version)})
}

func (c *Conn) enter(phase int32) {
	c.since.Store(int64(c.server.clock()))
	c.phase.Store(phase)
}

var (
	errShuttingDown = errors.New("the server is shutting down")
	errSend         = errors.New("cannot send") // the cause is wrapped
)

// serve is the connection's goroutine. Before a long wait, it hands the connection to a new goroutine. A goroutine
// keeps the largest stack that it ever needed, and thousands of clients may send nothing but a heartbeat every few
// seconds. The new goroutine starts when the old one is done. keeps I1
func (c *Conn) serve() {
	if c.run() {
		c.server.goroutines.Go(c.serve)
	}
}

// run serves requests until the connection ends. It returns true instead if a long wait is likely: the client is not
// busy, or the response is a Later.
func (c *Conn) run() (handOver bool) {
	defer c.end(&handOver)
	defer panics.EndProcess() // end may wait for a lock that the panic has left held. keeps I3
	done := c.later != nil && c.later.await(c.ctx)
	for {
		err := c.next(done)
		if err != nil {
			c.logClose(err)
			return false
		}
		c.releaseRequest()
		if c.later != nil {
			return true
		}
		if c.server.draining.Load() {
			c.flush()
			return false
		}
		if c.busyCount < busyRequestCount && c.socket != nil && c.r == c.w {
			if err := c.flush(); err != nil {
				c.logClose(err)
				return false
			}
			c.releaseInput()
			return true
		}
	}
}

// next handles one request. If a Later was pending, it sends that response instead; done is the result of the wait.
func (c *Conn) next(done bool) error {
	if l := c.later; l != nil {
		c.later = nil
		return c.respond(l.answer(done))
	}
	if c.muted > 0 {
		c.awaitUnmuted()
	}
	frame, err := c.nextFrame()
	if err != nil {
		return err
	}
	c.releaseSent()
	return c.handle(frame)
}

// end closes the connection and frees its resources, unless another goroutine takes it over. keeps I6
func (c *Conn) end(handOver *bool) {
	if *handOver {
		return
	}
	c.drain()
	c.cancel()
	if secure, ok := c.stream.(*tlsio.Conn); ok {
		_ = secure.NotifyClose() // the client may be gone
	}
	c.nc.Close()
	memory.PutBuffer(c.in)
	memory.PutBuffer(c.outBuf)
	c.in, c.outBuf, c.out = nil, nil, nil
	c.releaseFrame()
	c.work.release()
	c.parked.release()
	c.sending.release()
	c.state.release()
	c.Client.Disconnect()
	c.server.forget(c)
}

// handle runs the handler of one request, and buffers or sends its response.
func (c *Conn) handle(frame []byte) error {
	if c.session != nil && c.session.raw {
		return c.answerToken(frame)
	}
	req := &c.request
	req.Conn = c
	if err := panics.Contain(func() error { return req.parseHeader(frame, c.server.headerFlexibleFrom) }); err != nil {
		return fmt.Errorf("bad request: %w", err)
	}
	if c.session != nil {
		if err := c.session.admit(req.Key, time.Now()); err != nil { // keeps I7
			return err
		}
	}
	api := c.server.apis[req.Key]
	if !api.Pipelined {
		c.drain()
	}
	if req.Version < api.Min || req.Version > api.Max {
		if req.Key != apiVersionsKey {
			return fmt.Errorf("unsupported version %d of API key %d", req.Version, req.Key)
		}
		at := c.begin()
		c.out = appendResponseHeader(c.out, req.CorrelationID, req.Key, req.flexible)
		c.out = appendUnsupportedApiVersions(c.out, api)
		c.finish(at, 0)
		return nil
	}
	if !api.Quick && len(c.out) > 0 { // keeps I5
		if err := c.flush(); err != nil {
			return err
		}
	}
	if err := req.reserveEntries(); err != nil {
		return &closeError{err}
	}
	req.Received = time.Now()
	now := req.Received.Sub(c.server.start)
	if pause := now - time.Duration(c.since.Swap(int64(now))); pause >= idleAfter {
		c.busyCount = 0
	} else if c.busyCount < busyRequestCount {
		c.busyCount++
	}
	c.phase.Store(handling)
	c.lastKey.Store(int32(req.Key))
	c.takeTurn(now)
	resp := api.Handle(c.ctx, req)
	if resp.kind == kindLater {
		c.flushBeforeWait() // keeps I5
		c.later = resp.later
		return nil
	}
	if resp.kind == kindDeferred {
		c.releaseRequest() // the queue may be full
		c.enqueue(req, resp.wait)
		return nil
	}
	if resp.kind != kindNone {
		c.drain()
	}
	return c.respond(resp)
}

// respond buffers or sends the response to the current request.
func (c *Conn) respond(resp Response) error {
	req := &c.request
	defer resp.done()
	switch resp.kind {
	case kindReply, kindFail:
		if resp.kind == kindFail {
			c.delayFailure()
		}
		at := c.begin()
		c.out = appendResponseHeader(c.out, req.CorrelationID, resp.message.Key(), resp.message.IsFlexible())
		out, err := AppendResponse(c.out, resp.message)
		if err != nil {
			c.out = c.out[:at]
			return &closeError{err}
		}
		c.out = out
		c.finish(at, 0)
		resp.message = nil // only its encoding waits for the client
		c.holdResponse(int64(len(c.out)))
		if err := c.prepareSend(int64(len(c.out)), nil); err != nil {
			return err
		}
		if resp.kind == kindFail {
			if err := c.flush(); err != nil {
				return err
			}
			return &closeError{resp.reason}
		}
	case kindStream:
		c.holdResponse(int64(len(resp.body.Buf)) + resp.body.heapBytes)
		if err := c.appendBody(req, resp.body); err != nil {
			return err
		}
	case kindClose:
		return &closeError{resp.reason}
	}
	if len(c.out) >= responseBufferBytes {
		return c.flush()
	}
	return nil
}

type closeError struct{ reason error }

func (e *closeError) Error() string { return e.reason.Error() }
func (e *closeError) Unwrap() error { return e.reason }

// logClose logs why the connection ends, unless that is a normal close by either side.
func (c *Conn) logClose(err error) {
	var closed *closeError
	switch {
	case errors.Is(err, errShuttingDown), c.server.draining.Load(), c.ctx.Err() != nil: // the server closes, or the client is gone
	case errors.As(err, &closed):
		name, version := c.ClientSoftware()
		c.server.faults.report("closed a connection", "client", c.nc.RemoteAddr(), "client.id", c.request.clientID,
			"software", strings.TrimSpace(name+" "+version), "reason", closed.reason)
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed),
		oserror.Reset(err), oserror.BrokenPipe(err), errors.Is(err, io.ErrClosedPipe):
	default:
		c.server.faults.report("closed a connection", "client", c.nc.RemoteAddr(), "reason", err)
	}
}
