package tcpport

import (
	"errors"
	"net"
	"os"
	"syscall"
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
