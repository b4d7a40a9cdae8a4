package memnet

import (
	"context"
	"math"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
)

const (
	firstFreePort = 32768
	backlogMax    = 4096
)

// A Network connects dialers to listeners. The zero Network is ready.
type Network struct {
	// mu guards the fields below, and sending on and closing a backlog.
	mu        sync.Mutex
	listeners map[int]*Listener
	chosen    int // ports chosen for listeners
	dials     int
}

func loopback(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port} }

func portOf(address string) (int, error) {
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, &net.AddrError{Err: "invalid port", Addr: address}
	}
	return int(port), nil
}

// Listen is like net.Listen.
func (n *Network) Listen(network, address string) (net.Listener, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for ; port == 0; n.chosen++ { // keeps I3
		if n.listeners[firstFreePort+n.chosen] == nil {
			port = firstFreePort + n.chosen
		}
	}
	if n.listeners[port] != nil || port > math.MaxUint16 {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: loopback(port), Err: syscall.EADDRINUSE}
	}
	if n.listeners == nil {
		n.listeners = map[int]*Listener{}
	}
	n.listeners[port] = &Listener{n, port, make(chan *conn, backlogMax)}
	return n.listeners[port], nil
}

// DialContext is like net.Dialer's.
func (n *Network) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[port]
	if l == nil || len(l.backlog) == backlogMax {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: loopback(port), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	n.dials++
	client, up, down := loopback(math.MaxUint16-n.dials%firstFreePort), newStream(), newStream()
	l.backlog <- &conn{in: up, out: down, local: l.Addr(), remote: client}
	return &conn{in: down, out: up, local: client, remote: l.Addr()}, nil
}

// A Listener is a port of a Network.
type Listener struct {
	network *Network
	port    int
	backlog chan *conn
}

func (l *Listener) Addr() net.Addr { return loopback(l.port) }

func (l *Listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *Listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.port] != l {
		return net.ErrClosed
	}
	delete(l.network.listeners, l.port)
	close(l.backlog)
	for c := range l.backlog {
		c.Close()
	}
	return nil
}
