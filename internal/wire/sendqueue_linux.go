package wire

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnsent makes a socket take no more while it has this many bytes that are not yet in flight.
func limitUnsent(raw syscall.RawConn, bytes int) error {
	var setErr error
	err := raw.Control(func(fd uintptr) {
		setErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	})
	if errors.Is(setErr, unix.ENOPROTOOPT) { // not every kernel has the option
		return err
	}
	return errors.Join(err, setErr)
}

// hasQueuedBytes reports whether a socket is known to hold bytes that the client has not acknowledged.
func hasQueuedBytes(raw syscall.RawConn) bool {
	var queued bool
	err := raw.Control(func(fd uintptr) {
		n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
		queued = err == nil && n > 0
	})
	return err == nil && queued
}

// acknowledgedBytes returns how much the client has received in all.
func acknowledgedBytes(raw syscall.RawConn) (bytes uint64, known bool) {
	err := raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes, known = info.Bytes_acked, true
		}
	})
	return bytes, known && err == nil
}
