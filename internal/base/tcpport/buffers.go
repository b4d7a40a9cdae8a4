package tcpport

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// Buffers are the sizes of a socket's buffers in bytes. Unless one is positive, the kernel sizes that buffer as needed.
// They have to be set before the handshake, which fixes how far the receive window can grow.
type Buffers struct{ Send, Receive int }

// Listen is the package's Listen for connections with these buffers.
func (b Buffers) Listen(network, address string) (net.Listener, error) {
	config := net.ListenConfig{Control: b.Control}
	if b.Send > 0 || b.Receive > 0 {
		config.SetMultipathTCP(false) // so that connections inherit the sizes from this socket, and not from a subflow
	}
	return listen(config, network, address)
}

// Control is for net.Dialer.Control.
func (b Buffers) Control(_, _ string, socket syscall.RawConn) error {
	var sendErr, receiveErr error
	err := socket.Control(func(fd uintptr) {
		sendErr = setBuffer(syscall.SetsockoptInt, fd, syscall.SO_SNDBUF, b.Send)
		receiveErr = setBuffer(syscall.SetsockoptInt, fd, syscall.SO_RCVBUF, b.Receive)
	})
	return errors.Join(err, sendErr, receiveErr)
}

// setBuffer is generic because Windows has a type of its own for sockets.
func setBuffer[FD ~int | ~uintptr](set func(fd FD, level, option, value int) error, fd uintptr, option, bytes int) error {
	if bytes <= 0 {
		return nil
	}
	err := set(FD(fd), syscall.SOL_SOCKET, option, bytes)
	if errors.Is(err, syscall.ENOBUFS) { // macOS refuses a size above its maximum, and goes on sizing the buffer itself
		return nil
	}
	return os.NewSyscallError("setsockopt", err)
}
