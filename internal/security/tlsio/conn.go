package tlsio

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"time"
)

// A Conn is a TLS connection after its handshake. One goroutine may read while others write.
type Conn struct {
	net.Conn // the socket, for addresses, deadlines and Close. keeps I3

	tls       *tls.Conn
	transport transport
	readErr   error
	writing   sync.Mutex
}

// Server runs the handshake of an accepted connection. If ctx ends first, the socket is closed.
func Server(ctx context.Context, socket net.Conn, config *tls.Config) (*Conn, error) {
	return handshake(ctx, socket, config, tls.Server)
}

// Client is like Server for a dialled connection.
func Client(ctx context.Context, socket net.Conn, config *tls.Config) (*Conn, error) {
	return handshake(ctx, socket, config, tls.Client)
}

func handshake(ctx context.Context, socket net.Conn, config *tls.Config, side func(net.Conn, *tls.Config) *tls.Conn) (_ *Conn, err error) {
	c := &Conn{Conn: socket, transport: transport{Conn: socket}}
	c.tls = side(&c.transport, config)
	if err := c.tls.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	if tcp, ok := socket.(*net.TCPConn); ok && RawSockets {
		c.transport.tryRead = c.transport.readSocket
		c.transport.raw, err = tcp.SyscallConn()
	}
	return c, err
}

// State describes the handshake.
func (c *Conn) State() tls.ConnectionState { return c.tls.ConnectionState() }

// Waited reports whether the last Read had to wait for the socket.
func (c *Conn) Waited() bool { return c.transport.waited }

// Read waits for one record, and adds those that have arrived with it.
func (c *Conn) Read(p []byte) (int, error) {
	if c.readErr != nil {
		return 0, c.readErr
	}
	c.transport.waited = false
	n, err := c.tls.Read(p)
	if err != nil {
		return n, err
	}
	c.transport.bufferedOnly = true
	for more := 0; err == nil && n < len(p); n += more {
		more, err = c.tls.Read(p[n:])
	}
	c.transport.bufferedOnly = false
	if err != errDrained {
		c.readErr = err
	}
	return n, nil
}

func (c *Conn) Write(p []byte) (n int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if len(p) <= RecordMax {
		return c.tls.Write(p)
	}
	for part := range slices.Chunk(p, BatchMax) {
		c.transport.gather()
		_, err := c.tls.Write(part)
		if err := c.transport.flush(err); err != nil { // keeps I2
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// notifyTimeout bounds the wait for a peer that does not read.
const notifyTimeout = 50 * time.Millisecond

// NotifyClose sends the close_notify alert, without which OpenSSL reports an error. No Read or Write may be running.
func (c *Conn) NotifyClose() error {
	c.transport.gather()
	err := c.tls.CloseWrite()
	if err == nil {
		err = c.SetWriteDeadline(time.Now().Add(notifyTimeout))
	}
	return c.transport.flush(err)
}
