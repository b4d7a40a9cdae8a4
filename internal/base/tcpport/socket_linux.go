package tcpport

import (
	"errors"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// stopListening acts on the socket, and so on all its descriptors.
func stopListening(l *net.TCPListener) error {
	raw, err := l.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) { failure = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
	if errors.Is(failure, syscall.ENOTCONN) { // an emulator of Linux that cannot do it
		return err
	}
	return errors.Join(err, os.NewSyscallError("shutdown", failure))
}

func dropAllPackets(_, _ string, raw syscall.RawConn) error {
	filter := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	return raw.Control(func(fd uintptr) {
		unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter) //nolint:errcheck // the probe works without it
	})
}
