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

// dropAllPackets demands a time to live that no client sends. A packet filter would need root on recent kernels.
func dropAllPackets(network, _ string, raw syscall.RawConn) error {
	const hopsMax = 255
	return raw.Control(func(fd uintptr) {
		// An IPv6 socket also takes IPv4.
		unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, hopsMax) //nolint:errcheck // the probe works without it
		if network == "tcp6" {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_MINHOPCOUNT, hopsMax) //nolint:errcheck // the same
		}
	})
}
