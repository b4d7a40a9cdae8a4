package localcluster

import (
	"net"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/tcpport"
)

// A port stays reserved while no node listens on it. keeps I1
type port struct {
	*tcpport.Reservation
	host string // that a node binds
}

const (
	loopback     = "127.0.0.1"
	allAddresses = "0.0.0.0"
)

// bind reserves a port of a host, and any free one if number is 0.
func (c *Cluster) bind(host string, number int) (*port, error) {
	listen, dial := tcpport.Listen, new(net.Dialer).DialContext
	if network := c.hooks.Network; network != nil {
		listen, dial = network.Listen, network.DialContext
	}
	l, err := listen("tcp", net.JoinHostPort(host, strconv.Itoa(number)))
	if err != nil {
		return nil, err
	}
	reservation, err := tcpport.Reserve(l, dial)
	if err != nil {
		return nil, err
	}
	p := &port{Reservation: reservation, host: host}
	c.ports = append(c.ports, p)
	return p, nil
}

// String is the address to bind.
func (p *port) String() string { return p.at(p.host) }

// at is the address of the port under another name of this machine.
func (p *port) at(host string) string {
	return net.JoinHostPort(host, portOf(p.Addr()))
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
