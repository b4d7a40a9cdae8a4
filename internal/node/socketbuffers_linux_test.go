package node

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestTheHandshakeAnnouncesTheConfiguredReceiveBuffer(t *testing.T) {
	n := startNode(t, "socket.receive.buffer.bytes", "10000")
	conn := must.Get(net.Dial("tcp", n.Addr())).(*net.TCPConn)
	must.Succeed(t, must.Get(conn.SyscallConn()).Control(func(fd uintptr) {
		if window := must.Get(unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)).Snd_wnd; window > 20_000 {
			t.Errorf("the node has announced a window of %d bytes", window)
		}
	}))
	must.Succeed(t, conn.Close())
}
