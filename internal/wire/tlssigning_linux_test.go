package wire

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestSignaturesTakeTurnsAndSkipClientsThatHaveLeft(t *testing.T) {
	certificates := []tls.Certificate{{PrivateKey: must.Get(rsa.GenerateKey(rand.Reader, 1024))}}
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	client, socket := must.Get(net.Dial("tcp", listener.Addr().String())), must.Get(listener.Accept())
	defer socket.Close()
	raw := must.Get(socket.(*net.TCPConn).SyscallConn())

	sign := func(t *testing.T, s *Server, listener string) error {
		c := &Conn{server: s, listener: listener, socket: raw}
		c.ctx, c.cancel = context.WithCancel(t.Context())
		defer c.cancel()
		timeout := time.AfterFunc(handshakeTimeout, c.cancel)
		defer timeout.Stop()
		key := c.queueSignatures(certificates, timeout)[0].PrivateKey.(crypto.Signer)
		_, err := key.Sign(rand.Reader, make([]byte, sha256.Size), crypto.SHA256)
		return err
	}
	synctest.Test(t, func(t *testing.T) {
		s, began := &Server{}, time.Now()
		turns := s.signingTurns("CLIENTS")
		for range cap(turns) {
			turns <- struct{}{}
		}
		time.AfterFunc(time.Minute, func() { <-turns })
		if err := sign(t, s, "BROKERS"); err != nil || time.Since(began) > 0 {
			t.Errorf("on another listener, after %v: %v", time.Since(began), err)
		}
		if err := sign(t, s, "CLIENTS"); err != nil || time.Since(began) != time.Minute {
			t.Errorf("on the busy listener, after %v: %v", time.Since(began), err)
		}
	})

	if err := client.Close(); err != nil {
		t.Fatal(err)
	}
	must.Eventually(t, "the close arrives", func() bool { return hungUp(raw) })
	if err := sign(t, &Server{}, "CLIENTS"); !errors.Is(err, io.EOF) {
		t.Errorf("for a client that has left: %v", err)
	}
}
