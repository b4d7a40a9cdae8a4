package dev

import (
	"net"
	"strconv"

	"github.com/quire-log/quire/internal/base/tcpport"
)

// defaultPort is where the other commands look for a broker by default.
const defaultPort = 9092

// defaultRegistryPort is where applications look for a schema registry by convention.
const defaultRegistryPort = 8081

// defaultHTTPPort is that of Confluent's REST Proxy.
const defaultHTTPPort = 8082

// preferredPort returns first if count ports from it on are free, and otherwise 0, which lets the system choose.
func preferredPort(first uint16, count int) uint16 {
	for i := range count {
		l, err := tcpport.Probe("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(first)+i)))
		if err != nil || l.Close() != nil {
			return 0
		}
	}
	return first
}
