//go:build !linux

package tcpport

import (
	"net"
	"syscall"
)

// stopListening does nothing, because other systems cannot shut down a listening socket.
func stopListening(*net.TCPListener) error { return nil }

func dropAllPackets(_, _ string, _ syscall.RawConn) error { return nil }
