package wire

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// hungUp reports whether the client has closed a socket, even if it has unread requests.
func hungUp(raw syscall.RawConn) (gone bool) {
	raw.Control(func(fd uintptr) {
		p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(p, 0)
		gone = err == nil && n > 0 && p[0].Revents&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLERR) != 0
	})
	return gone
}
