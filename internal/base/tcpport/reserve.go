package tcpport

import (
	"context"
	"errors"
	"net"
)

// A Reservation holds a port by an open connection instead of a listener. The system then refuses clients,
// and lets a server that names the port listen on it. keeps I2
type Reservation struct{ accepted, dialled net.Conn }

// Reserve closes a listener, and holds its port until Release.
func Reserve(l net.Listener, dial func(ctx context.Context, network, address string) (net.Conn, error)) (_ *Reservation, err error) {
	defer func() { err = errors.Join(err, l.Close()) }()
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return nil, err
	}
	if net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	dialled, err := dial(context.Background(), "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	for {
		accepted, err := l.Accept()
		if err != nil {
			return nil, errors.Join(err, dialled.Close())
		}
		if accepted.RemoteAddr().String() == dialled.LocalAddr().String() {
			return &Reservation{accepted: accepted, dialled: dialled}, nil
		}
		if err := accepted.Close(); err != nil { // a client that came too early tries again
			return nil, errors.Join(err, dialled.Close())
		}
	}
}

// Addr returns an address at which this machine reaches the port.
func (r *Reservation) Addr() string { return r.accepted.LocalAddr().String() }

// Release frees the port.
func (r *Reservation) Release() error { return errors.Join(r.dialled.Close(), r.accepted.Close()) }
