package localcluster

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/quire-log/quire/internal/base/memnet"
)

// A port is a loopback port that is held by an open connection instead of a listener. The system then
// gives it to nobody who asks for a free port, refuses clients, and lets a node listen on it. keeps I1
type port struct{ accepted, dialled net.Conn }

func (c *Cluster) bind(network *memnet.Network, number int) (_ *port, err error) {
	listen, dial := net.Listen, new(net.Dialer).DialContext
	if network != nil {
		listen, dial = network.Listen, network.DialContext
	}
	l, err := listen("tcp", "127.0.0.1:"+strconv.Itoa(number))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	p := &port{}
	if p.dialled, err = dial(context.Background(), "tcp", l.Addr().String()); err != nil {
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

func (p *port) Addr() net.Addr { return p.accepted.LocalAddr() }

func (p *port) release() error { return errors.Join(p.dialled.Close(), p.accepted.Close()) }
