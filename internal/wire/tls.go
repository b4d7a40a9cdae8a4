package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/security/tlsio"
)

const (
	// handshakeTimeout bounds a TLS handshake, however slowly the client sends it. It starts again after an RSA signature.
	handshakeTimeout = 10 * time.Second
	// lingerTimeout and lingerBytes bound what is discarded after a failed handshake.
	lingerTimeout = time.Second
	lingerBytes   = 64 << 10
	// plaintextAlert is a fatal unexpected_message alert. Clients recognize a TLS listener by it.
	plaintextAlert = "\x15\x03\x03\x00\x02\x02\x0a"
)

// serveTLS is serve after a handshake. A new goroutine takes over, because the handshake has grown this one's stack.
func (c *Conn) serveTLS(config *tlsconfig.Config) {
	if c.secure(config) {
		c.server.goroutines.Go(c.serve)
	}
}

func (c *Conn) secure(config *tlsconfig.Config) (ok bool) {
	defer c.end(&ok)
	switch err := panics.Contain(func() error { return c.handshake(config) }); { // keeps I3
	case err == nil:
		if c.session == nil { // with SASL, the login is still to come
			c.reportLogin("SSL", c.principal.Name, nil)
		}
		return true
	case c.ctx.Err() != nil, errors.Is(err, io.EOF), oserror.Reset(err): // a shutdown, or a TCP health check
	default:
		var subject string
		if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			subject = fmt.Sprintf("%.*s", claimedMax, e.UnverifiedCertificates[0].Subject)
		}
		c.reportLogin("SSL", subject, err)
		c.server.faults.report("TLS handshake failed", "listener", c.listener, "client", c.nc.RemoteAddr(), "certificate", subject,
			"reason", fmt.Sprintf("%.2000v", err))
		c.linger()
	}
	return false
}

func (c *Conn) handshake(config *tlsconfig.Config) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	timeout := time.AfterFunc(handshakeTimeout, cancel)
	defer timeout.Stop()
	settings, principal := config.Server().Clone(), auth.Anonymous
	settings.Certificates = c.queueSignatures(settings.Certificates, timeout)
	// The name is mapped during the handshake, so that a client without one gets an alert. With SASL, the login names the user.
	settings.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if len(s.PeerCertificates) > 0 && c.session == nil {
			principal.Name, err = config.User(s.PeerCertificates[0])
		}
		return err
	}
	conn, err := tlsio.Server(ctx, c.nc, settings)
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil {
		_, err := io.WriteString(c.nc, plaintextAlert)
		return errors.Join(errors.New("the client sent plaintext to a TLS listener: check its security.protocol"), err)
	}
	if errors.Is(err, context.Canceled) {
		return fmt.Errorf("the client did not finish the handshake within %v", handshakeTimeout)
	}
	if err != nil {
		return err
	}
	c.stream, c.raw, c.principal = conn, nil, principal
	return nil
}

// linger lets the client read the alert. Closing a socket that has unread input would reset the connection instead.
func (c *Conn) linger() {
	tcp, ok := c.nc.(*net.TCPConn)
	if ok && tcp.CloseWrite() == nil && tcp.SetReadDeadline(time.Now().Add(lingerTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, tcp, lingerBytes) // the connection has failed already
	}
}
