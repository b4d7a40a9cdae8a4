package must

import (
	"net"
	"testing"

	"github.com/quire-log/quire/internal/base/tcpport"
)

// ReservePort returns a loopback address that refuses connections, and on which the test may start a server.
// Nobody else gets its port until the test ends.
func ReservePort(t testing.TB) string {
	t.Helper()
	l, err := tcpport.Listen("tcp", "127.0.0.1:0")
	Succeed(t, err)
	r, err := tcpport.Reserve(l, new(net.Dialer).DialContext)
	Succeed(t, err)
	t.Cleanup(func() { Succeed(t, r.Release()) })
	return r.Addr()
}
