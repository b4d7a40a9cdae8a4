package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/security/keystore"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// Values of security.protocol.
const (
	plaintext     = "PLAINTEXT"
	encrypted     = "SSL"
	saslPlaintext = "SASL_PLAINTEXT"
	saslEncrypted = "SASL_SSL"
)

// securityProtocol returns how brokers are spoken to: whether encrypted, and whether the client logs in.
func (c Properties) securityProtocol() (encrypts, logsIn bool, err error) {
	name := c["security.protocol"]
	if _, ok := c["security.protocol"]; !ok {
		name = plaintext
	}
	switch strings.ToUpper(name) {
	case plaintext:
	case encrypted:
		encrypts = true
	case saslPlaintext:
		logsIn = true
	case saslEncrypted:
		encrypts, logsIn = true, true
	default:
		err = ConfigError("security.protocol", name, "String must be one of (case insensitive): "+strings.Join([]string{plaintext, saslPlaintext, saslEncrypted, encrypted}, ", "))
	}
	return encrypts, logsIn, err
}

// Dialer returns how to connect to a broker. Its connections are encrypted if security.protocol says so; a handshake that fails is
// ErrTLS, which is not tried again.
func (c Properties) Dialer() (DialFunc, error) {
	encrypts, _, err := c.securityProtocol()
	if err != nil {
		return nil, err
	}
	dial, err := c.netDialer()
	if err != nil {
		return nil, err
	}
	if !encrypts {
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &plainConn{Conn: conn}, nil
		}, nil
	}
	settings, err := c.tls()
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		secure := tls.Client(conn, settings.Client(address))
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			if ctx.Err() != nil {
				return nil, &net.OpError{Op: "dial", Net: network, Err: err}
			}
			return nil, handshakeFailure(err)
		}
		return secureConn{secure}, nil
	}, nil
}

// A plainConn recognizes the alert with which a TLS listener answers plaintext.
type plainConn struct {
	net.Conn
	answered bool
}

func (c *plainConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.answered && bytes.HasPrefix(p[:n], []byte("\x15\x03")) {
		return 0, NewError(ErrTLS, "the listener uses TLS: set security.protocol to SSL or SASL_SSL")
	}
	c.answered = true
	return n, err
}

// A secureConn is an encrypted connection. In TLS 1.3 a broker tells what it has against the client's certificate when the client
// takes the handshake to be over: whoever reads first gets to know.
type secureConn struct {
	*tls.Conn
}

func (c secureConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		err = handshakeFailure(alert)
	}
	return n, err
}

func handshakeFailure(err error) error {
	_, otherTongue := errors.AsType[tls.RecordHeaderError](err)
	if otherTongue || errors.Is(err, io.EOF) || oserror.Reset(err) {
		err = fmt.Errorf("%w: the broker ended the handshake, or does not use TLS on this port; check that security.protocol matches the listener", err)
	}
	return &Error{Kind: ErrTLS, Message: "SSL handshake failed", Cause: err}
}

// IsHandshakeFailure reports whether a client of this package failed in the TLS handshake or the login.
func IsHandshakeFailure(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Kind == ErrTLS || e.Kind == kerr.SaslAuthenticationFailed)
}

// tls loads the ssl.* properties.
func (c Properties) tls() (*tlsconfig.Config, error) {
	loaded, err := tlsconfig.Load(tlsconfig.Settings(c))
	switch e := err.(type) {
	case *tlsconfig.ValueError:
		return nil, ConfigError(e.Key, e.Value, e.Reason)
	case tlsconfig.UnsupportedError:
		return nil, &Error{Kind: ErrArgument, Message: e.Error()}
	case tlsconfig.ConflictError:
		return nil, &Error{Kind: kerr.InvalidConfig, Message: e.Error()}
	case *tlsconfig.StoreError:
		cause := e.Err
		if text, ok := errors.AsType[keystore.PEMError](cause); ok {
			cause = &Error{Kind: kerr.InvalidConfig, Message: string(text)}
		}
		if e.Location == "" {
			return nil, &Error{Kind: kerr.InvalidConfig, Message: "Invalid PEM " + e.Kind + " configs", Cause: cause}
		}
		message := fmt.Sprintf("Failed to load SSL keystore %s of type %s", e.Location, e.Type)
		return nil, &Error{Kind: ErrSetup, Message: message, Cause: cause}
	}
	return loaded, err
}
