package tcpport_test

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestBothEndsHaveTheirBuffersFromTheHandshakeOn(t *testing.T) {
	sizes := tcpport.Buffers{Send: 50_000, Receive: 10_000}
	l := must.Get(sizes.Listen("tcp", "127.0.0.1:0"))
	dialer := net.Dialer{Control: sizes.Control}
	for _, conn := range []net.Conn{must.Get(dialer.Dial("tcp", l.Addr().String())), must.Get(l.Accept())} {
		must.Succeed(t, must.Get(conn.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
			for option, want := range map[int]int{unix.SO_SNDBUF: 100_000, unix.SO_RCVBUF: 20_000} { // Linux doubles them
				if got := must.Get(unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, option)); got != want {
					t.Errorf("option %d is %d, want %d", option, got, want)
				}
			}
			if window := must.Get(unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)).Snd_wnd; window > 20_000 {
				t.Errorf("the other end has announced a window of %d bytes", window)
			}
		}))
		must.Succeed(t, conn.Close())
	}
	must.Succeed(t, l.Close())
}
