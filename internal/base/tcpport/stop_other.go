//go:build !linux

package tcpport

import "net"

// stopListening does nothing, because other systems cannot shut down a listening socket.
func stopListening(*net.TCPListener) error { return nil }
