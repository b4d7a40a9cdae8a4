package localcluster

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
)

// A port is a port that is held by an open connection instead of a listener. The system then
// gives it to nobody who asks for a free port, refuses clients, and lets a node listen on it. keeps I1
type port struct {
	host              string // that a node binds
	accepted, dialled net.Conn
}

const (
	loopback     = "127.0.0.1"
	allAddresses = "0.0.0.0"
)

// bind reserves a port of a host, and any free one if number is 0.
func (c *Cluster) bind(host string, number int) (_ *port, err error) {
	listen, dial := net.Listen, new(net.Dialer).DialContext
	if network := c.hooks.Network; network != nil {
		listen, dial = network.Listen, network.DialContext
	}
	l, err := listen("tcp", net.JoinHostPort(host, strconv.Itoa(number)))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	p, address := &port{host: host}, l.Addr().String()
	if host == allAddresses {
		address = net.JoinHostPort(loopback, portOf(address))
	}
	if p.dialled, err = dial(context.Background(), "tcp", address); err != nil {
		return nil, err
	}
	for {
		if p.accepted, err = l.Accept(); err != nil {
			return nil, errors.Join(err, p.dialled.Close())
		}
		if p.accepted.RemoteAddr().String() == p.dialled.LocalAddr().String() {
			c.ports = append(c.ports, p)
			return p, nil
		}
		p.accepted.Close() // a client that came too early tries again
	}
}

// String is the address to bind.
func (p *port) String() string { return p.at(p.host) }

// at is the address of the port under another name of this machine.
func (p *port) at(host string) string {
	return net.JoinHostPort(host, portOf(p.accepted.LocalAddr().String()))
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

func (p *port) release() error { return errors.Join(p.dialled.Close(), p.accepted.Close()) }
