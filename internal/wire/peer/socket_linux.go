package peer

import (
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitRetransmission replaces Linux's limit of about 15 minutes. Keepalives are not sent while data is unacknowledged.
func limitRetransmission(c syscall.RawConn, limit time.Duration) error {
	var setErr error
	err := c.Control(func(fd uintptr) {
		setErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(min(limit, time.Hour).Milliseconds()))
	})
	if errors.Is(setErr, unix.ENOPROTOOPT) { // a kernel without the option still has keepalives and read deadlines
		return err
	}
	return errors.Join(err, setErr)
}
