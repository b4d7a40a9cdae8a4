// Package tcpport lets a program listen on a port again and again, without losing the port in between.
//
//	I1  when Close returns, a listener's port can be bound again (on Linux)
//	I2  the system gives a reserved port to nobody who asks for a free one
package tcpport

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
)

// A Listener stops listening when it is closed. A net.TCPListener does not while the process starts a child,
// because the child has a copy of every socket until it has loaded its program.
type Listener struct {
	tcp    *net.TCPListener
	closed atomic.Bool
}

// Listen is like net.Listen. For TCP it returns a *Listener.
func Listen(network, address string) (net.Listener, error) {
	return listen(net.ListenConfig{}, network, address)
}

// Probe is Listen for a caller that only finds out whether it could listen. On Linux no client gets a connection, from which it
// would conclude that the server is ready.
func Probe(network, address string) (net.Listener, error) {
	config := net.ListenConfig{Control: dropAllPackets}
	config.SetMultipathTCP(false) // it takes few socket options
	return listen(config, network, address)
}

func listen(config net.ListenConfig, network, address string) (net.Listener, error) {
	l, err := config.Listen(context.Background(), network, address)
	if tcp, ok := l.(*net.TCPListener); ok {
		return &Listener{tcp: tcp}, nil
	}
	return l, err
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.tcp.Addr() }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	conn, err := l.tcp.Accept()
	if err != nil && l.closed.Load() {
		return nil, net.ErrClosed
	}
	return conn, err
}

// Close implements net.Listener. keeps I1
func (l *Listener) Close() error {
	if l.closed.Swap(true) {
		return net.ErrClosed
	}
	return errors.Join(stopListening(l.tcp), l.tcp.Close())
}
