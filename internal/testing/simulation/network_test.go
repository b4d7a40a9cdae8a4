package simulation

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
)

// clientHost is the host of all clients. A node's host is its id.
const clientHost = 200

const (
	brokerPort     = 9092
	controllerPort = 9093
)

func address(host int32, port int) string { return fmt.Sprintf("10.0.0.%d:%d", host, port) }

// A packet is one write to a connection, or its end.
type packet struct {
	from, to int32
	port     int      // of the listener
	key      kmsg.Key // of the request that it is or answers; -1 for the handshake
	response bool

	data []byte // nil: the connection is closed
	due  time.Time
	card *card // that it has yet to pass, or nil
}

// A network delivers packets in order after a random delay. As in TCP, a partition holds packets back and loses none.
type network struct {
	onFault func() // is called when packets are held back or connections are broken
	// staleNames maps an address to the one that nodes reach when they dial it.
	staleNames sync.Map

	mu        sync.Mutex
	seed      uint64
	roundTrip time.Duration   // between nodes, beside the random delay
	cards     map[int32]*card // of the hosts with a limited bandwidth
	listeners map[string]*listener
	conns     map[*conn]bool
	holds     map[*func(packet) bool]bool
}

func newNetwork(seed uint64) *network {
	return &network{seed: seed, listeners: map[string]*listener{}, conns: map[*conn]bool{}, holds: map[*func(packet) bool]bool{}}
}

// hold keeps back the packets that match, until release is called.
func (n *network) hold(match func(packet) bool) (release func()) {
	n.onFault()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holds[&match] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.holds, &match)
		for c := range n.conns {
			c.wake()
		}
	}
}

// freeze holds all traffic of a host.
func (n *network) freeze(host int32) func() {
	return n.hold(func(p packet) bool { return p.from == host || p.to == host })
}

// isolate cuts a host off from the other nodes, but not from clients.
func (n *network) isolate(host int32) func() {
	return n.hold(func(p packet) bool {
		return (p.from == host || p.to == host) && p.from != clientHost && p.to != clientHost
	})
}

// reset breaks all connections of a host, and drops what is in flight.
func (n *network) reset(host int32) {
	n.resetIf(func(p packet) bool { return p.from == host || p.to == host })
}

func (n *network) resetIf(match func(packet) bool) {
	n.onFault()
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if match(c.out) {
			c.inbox = []packet{c.other.out}
			c.wake()
		}
	}
}

// silence makes the present connections that match lose all packets for good, in both directions or in a random one.
func (n *network) silence(match func(packet) bool, both bool) {
	n.onFault()
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if !c.out.response && match(c.out) {
			requests := n.draw(c.out)%2 == 0
			c.dead, c.other.dead = c.dead || both || requests, c.other.dead || both || !requests
		}
	}
}

// endSilence breaks the connections that silence has left dead, as TCP's keepalive does after a few seconds.
func (n *network) endSilence() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.dead || c.other.dead {
			c.inbox = []packet{c.other.out}
			c.wake()
		}
	}
}

// draw depends on the packet and the time, and not on the order in which goroutines run.
func (n *network) draw(p packet) uint64 {
	return rand.NewPCG(n.seed^uint64(time.Now().UnixNano()), uint64(p.from)<<48|uint64(p.to)<<32|uint64(p.port)<<16|uint64(uint16(p.key))).Uint64()
}

func (n *network) setRoundTrip(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.roundTrip = d
}

// A card sends the segments of its host's connections in turn, so that they share its bandwidth.
type card struct {
	bytesPerSecond int
	busyUntil      time.Time
}

const segmentBytes = 4 << 10

// limitBandwidth limits what each of the hosts sends, and lifts the limits of the others.
func (n *network) limitBandwidth(bytesPerSecond int, hosts ...int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cards = map[int32]*card{}
	for _, host := range hosts {
		n.cards[host] = &card{bytesPerSecond: bytesPerSecond}
	}
}

// transmit queues a segment, and returns when it will have been sent.
func (c *card) transmit(bytes int) time.Time {
	c.busyUntil = time.Now().Add(max(time.Until(c.busyUntil), 0) + time.Duration(bytes)*time.Second/time.Duration(c.bytesPerSecond))
	return c.busyUntil
}

func (n *network) roundTrips(count int64) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Duration(count) * n.roundTrip
}

func (n *network) held(p packet) bool {
	for match := range n.holds {
		if (*match)(p) {
			return true
		}
	}
	return false
}

type listener struct {
	net     *network
	address string
	backlog chan net.Conn
}

func (n *network) listen(_, address string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[address] != nil {
		return nil, syscall.EADDRINUSE
	}
	n.listeners[address] = &listener{n, address, make(chan net.Conn, 1024)}
	return n.listeners[address], nil
}

func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.address))
}

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.net.mu.Lock()
	if l.net.listeners[l.address] == l {
		delete(l.net.listeners, l.address)
		close(l.backlog)
	}
	l.net.mu.Unlock()
	for c := range l.backlog {
		c.Close()
	}
	return nil
}

func (n *network) dialer(from int32) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		if other, stale := n.staleNames.Load(address); stale && from != clientHost {
			address = other.(string)
		}
		target := netip.MustParseAddrPort(address)
		there := packet{from: from, to: int32(target.Addr().As4()[3]), port: int(target.Port()), key: -1}
		back := packet{from: there.to, to: from, port: there.port, key: -1, response: true}
		for pause := time.Millisecond; timing.Sleep(ctx, pause); pause = time.Second {
			if c, err := n.connect(address, there, back); c != nil || err != nil {
				return c, err
			}
		}
		return nil, ctx.Err()
	}
}

func (n *network) connect(address string, there, back packet) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held(there) || n.held(back) {
		return nil, nil
	}
	l := n.listeners[address]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	client := &conn{net: n, out: there, signal: make(chan struct{}, 1)}
	client.other = &conn{net: n, out: back, signal: make(chan struct{}, 1), other: client}
	n.conns[client], n.conns[client.other] = true, true
	l.backlog <- client.other
	return client, nil
}

// A conn is one end of a connection. network.mu guards it.
type conn struct {
	net      *network
	other    *conn
	out      packet // describes what this end writes
	inbox    []packet
	signal   chan struct{}
	deadline time.Time
	dead     bool // what this end writes is lost
}

func (c *conn) wake() {
	select {
	case c.signal <- struct{}{}:
	default:
	}
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		n, wait, err := c.take(b)
		if n > 0 || err != nil {
			return n, err
		}
		timing.SleepOrWake(context.Background(), wait, c.signal)
	}
}

func (c *conn) take(b []byte) (n int, wait time.Duration, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if wait = time.Hour; !c.deadline.IsZero() {
		wait = time.Until(c.deadline)
	}
	switch {
	case !c.net.conns[c]:
		return 0, 0, net.ErrClosed
	case wait <= 0:
		return 0, 0, os.ErrDeadlineExceeded
	case len(c.inbox) == 0 || c.net.held(c.inbox[0]):
		return 0, wait, nil
	case time.Now().Before(c.inbox[0].due):
		return 0, min(wait, time.Until(c.inbox[0].due)), nil
	case c.inbox[0].data == nil:
		return 0, 0, io.EOF
	case c.inbox[0].card != nil:
		p := &c.inbox[0]
		p.due, p.card = p.card.transmit(len(p.data)), nil
		return 0, min(wait, time.Until(p.due)), nil
	}
	n = copy(b, c.inbox[0].data)
	if c.inbox[0].data = c.inbox[0].data[n:]; len(c.inbox[0].data) == 0 {
		c.inbox = c.inbox[1:]
	}
	return n, 0, nil
}

func (c *conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if !c.net.conns[c] {
		return 0, net.ErrClosed
	}
	if !c.out.response { // package peer writes a whole request at once
		c.out.key = kmsg.Key(binary.BigEndian.Uint16(b[4:]))
		c.other.out.key = c.out.key
	}
	if len(b) > 0 {
		c.send(bytes.Clone(b))
	}
	return len(b), nil
}

func (c *conn) send(data []byte) {
	if c.dead {
		return
	}
	p := c.out
	p.data, p.due = data, time.Now().Add(100*time.Microsecond+time.Duration(c.net.draw(p)%uint64(3*time.Millisecond)))
	if p.from != clientHost && p.to != clientHost {
		p.due = p.due.Add(c.net.roundTrip / 2)
	}
	p.card = c.net.cards[p.from]
	for p.card != nil && len(p.data) > segmentBytes {
		segment := p
		segment.data, p.data = p.data[:segmentBytes], p.data[segmentBytes:]
		c.other.inbox = append(c.other.inbox, segment)
	}
	c.other.inbox = append(c.other.inbox, p)
	c.other.wake()
}

func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	delete(c.net.conns, c)
	c.send(nil)
	c.wake()
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.deadline = t
	c.wake()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil } // writes never wait
func (c *conn) RemoteAddr() net.Addr             { return c.other.LocalAddr() }

func (c *conn) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(10, 0, 0, byte(c.out.from)), Port: c.out.port}
}
