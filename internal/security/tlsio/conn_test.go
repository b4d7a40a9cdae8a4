package tlsio

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/must"
)

// A choppedConn splits writes at arbitrary places, and counts them.
type choppedConn struct {
	net.Conn
	writes int
}

func (c *choppedConn) Write(p []byte) (int, error) {
	c.writes++
	for part := range slices.Chunk(p, 7001) {
		if _, err := c.Conn.Write(part); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func TestEchoInBatches(t *testing.T) {
	id, l := must.Get(certgen.NewAuthority("a", time.Hour)), must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	sent := make([]byte, 8*BatchMax+1)
	rand.NewChaCha8([32]byte{}).Read(sent)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		config := &tls.Config{MaxVersion: version, InsecureSkipVerify: true, Certificates: []tls.Certificate{{Certificate: [][]byte{id.Cert.Raw}, PrivateKey: id.Key}}}
		var running sync.WaitGroup
		running.Go(func() {
			server := must.Get(Server(t.Context(), must.Get(l.Accept()), config))
			defer server.Close()
			must.Get(io.CopyBuffer(server, io.LimitReader(server, int64(len(sent))), make([]byte, 50_001)))
		})
		socket := &choppedConn{Conn: must.Get(net.Dial("tcp", l.Addr().String()))}
		client := must.Get(Client(t.Context(), socket, config))
		socket.writes = 0
		running.Go(func() { must.Get(client.Write(sent)) })
		got, err := io.ReadAll(client)
		running.Wait()
		client.Close()
		if err != nil || !bytes.Equal(got, sent) || socket.writes != 9 {
			t.Errorf("version %x: %d of %d bytes after %d writes: %v", version, len(got), len(sent), socket.writes, err)
		}
	}
}
