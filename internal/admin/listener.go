package admin

import (
	"bufio"
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// An httpListener serves TLS and plain HTTP on one port, so that probes and public metrics keep working when TLS is turned on.
// Access.guard limits the routes that plain HTTP may use.
type httpListener struct {
	net.Listener
	config   *tlsconfig.Reloader          // nil: no TLS
	kafka    func() []httpserver.Listener // whose client certificates are asked for
	log      *slog.Logger
	failures rate.Sometimes
}

func newHTTPListener(l net.Listener, config *tlsconfig.Reloader, kafka func() []httpserver.Listener, log *slog.Logger) *httpListener {
	return &httpListener{l, config, kafka, log, rate.Sometimes{Interval: time.Second}}
}

func (l *httpListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &httpConn{Conn: socket, stream: socket, config: l.config, listener: l, decided: l.config == nil}, nil
}

type connKey struct{}

// An httpConn detects and starts TLS during its first Read, so that the HTTP server's read timeout covers the handshake.
type httpConn struct {
	net.Conn
	listener *httpListener
	config   *tlsconfig.Reloader
	decided  bool                 // it is known whether the connection uses TLS
	stream   net.Conn             // the socket, or the TLS connection over it
	state    *tls.ConnectionState // nil for plaintext
	user     string               // of the last login
}

func (c *httpConn) Write(p []byte) (int, error) { return c.stream.Write(p) }

func (c *httpConn) Read(p []byte) (int, error) {
	if !c.decided {
		c.decided = true
		if err := c.startTLS(); err != nil {
			return 0, err
		}
	}
	return c.stream.Read(p)
}

// startTLS performs the TLS handshake if the connection's first byte begins one.
func (c *httpConn) startTLS() error {
	const handshakeRecord = 0x16
	peeked := peekedConn{c.Conn, bufio.NewReaderSize(c.Conn, 16)}
	c.stream = peeked
	if first, err := peeked.reader.Peek(1); err != nil || first[0] != handshakeRecord {
		return err
	}
	secure := tls.Server(peeked, httpserver.AskingForCertificates(c.config.Config().Server(), c.listener.kafka()))
	c.stream = secure
	if err := c.SetWriteDeadline(time.Now().Add(readTimeout)); err != nil {
		return err
	}
	if err := secure.Handshake(); err != nil {
		c.listener.failures.Do(func() {
			c.listener.log.Warn("TLS handshake failed", "listener", "admin.listener", "client", c.RemoteAddr(), "reason", err)
		})
		return err
	}
	c.state = new(secure.ConnectionState())
	return nil
}

type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
