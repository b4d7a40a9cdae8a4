package webconsole_test

import (
	"net"
	"testing"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestAWaitingConnectionIsAFinding(t *testing.T) {
	guardtest.Require(t, guard.ConnectionLimit)
	for _, key := range []string{"max.connections", "listener.name.plaintext.max.connections"} {
		n, c := start(t, quiretest.With(key, "3"))
		var conns []net.Conn
		for range 4 {
			conn, err := net.Dial("tcp", n.Addr())
			must.Succeed(t, err)
			conns = append(conns, conn)
		}
		c.await("GET /findings", 200, "has reached "+key+"=3")
		for _, conn := range conns {
			must.Succeed(t, conn.Close())
		}
		c.await("GET /findings", 200, `"findings":[]`)
	}
}
