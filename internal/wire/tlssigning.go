package wire

import (
	"crypto"
	"crypto/rsa"
	"crypto/tls"
	"io"
	"runtime"
	"slices"
	"time"
)

// An RSA signature is most of a handshake's cost. If all handshakes shared a small CPU limit, each would outlast its client's timeout
// and be repeated, without end. So those of a listener sign in turn, and not for a client that has left meanwhile.

// A queuedKey is the key of one handshake.
type queuedKey struct {
	*rsa.PrivateKey
	conn    *Conn
	timeout *time.Timer // of the handshake
}

// queueSignatures returns the certificates with queuedKeys.
func (c *Conn) queueSignatures(certificates []tls.Certificate, timeout *time.Timer) []tls.Certificate {
	certificates = slices.Clone(certificates)
	for i := range certificates {
		if key, ok := certificates[i].PrivateKey.(*rsa.PrivateKey); ok {
			certificates[i].PrivateKey = queuedKey{key, c, timeout}
		}
	}
	return certificates
}

// signingTurns returns the channel that has a value for each signature that a listener is computing.
func (s *Server) signingTurns(listener string) chan struct{} {
	turns, _ := s.signing.LoadOrStore(listener, make(chan struct{}, runtime.GOMAXPROCS(0)))
	return turns.(chan struct{})
}

// Sign waits for at most one signature of each other connection. That time does not count against the client.
func (k queuedKey) Sign(random io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	k.timeout.Stop()
	defer k.timeout.Reset(handshakeTimeout)
	turns := k.conn.server.signingTurns(k.conn.listener)
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-k.conn.ctx.Done():
		return nil, k.conn.ctx.Err()
	}
	if k.conn.socket != nil && hungUp(k.conn.socket) {
		k.conn.cancel()
		return nil, io.EOF
	}
	return k.PrivateKey.Sign(random, digest, opts)
}
