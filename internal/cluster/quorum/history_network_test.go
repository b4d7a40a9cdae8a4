package quorum

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// inFlightMax bounds the raft messages from one node to another. Further ones are lost.
const inFlightMax = 24

// A network keeps what the nodes send until a step delivers it.
type network struct {
	mu       sync.Mutex // guards all fields
	inFlight map[route][]packet
	calls    map[int32]*call // by sender: an observer waits for one response at a time
	sent     []packet        // since the last check
}

type route struct{ from, to int32 }

// A packet is a raft message.
type packet struct {
	sender *process
	body   []byte
}

// A call is a Fetch or FetchSnapshot request.
type call struct {
	conn        *connection
	correlation int32
	req         kmsg.Request
	resp        kmsg.Response // nil until the request has arrived
}

func (n *network) send(r route, p packet) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent = append(n.sent, p)
	if len(n.inFlight[r]) < inFlightMax {
		n.inFlight[r] = append(n.inFlight[r], p)
	}
}

func (n *network) waiting(r route) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.inFlight[r])
}

// packet returns the i-th oldest message of a route. It stays in flight if keep is set.
func (n *network) packet(r route, i int, keep bool) packet {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.inFlight[r][i]
	if !keep {
		n.inFlight[r] = slices.Delete(n.inFlight[r], i, i+1)
	}
	return p
}

func (n *network) clear(r route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.inFlight, r)
}

func (n *network) takeSent() []packet {
	n.mu.Lock()
	defer n.mu.Unlock()
	sent := n.sent
	n.sent = nil
	return sent
}

func (n *network) callOf(id int32) *call {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.calls[id]
}

func (n *network) setCall(id int32, c *call) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls[id] = c
}

// dialer connects at once to any node, running or not. The requests of Open are refused, because no step could answer them.
func (n *network) dialer(p *process) *peer.Dialer {
	dial := func(_ context.Context, _, address string) (net.Conn, error) {
		if !p.opened.Load() {
			return nil, syscall.ECONNREFUSED
		}
		c := &connection{network: n, sender: p, responses: make(chan []byte, 1), closed: make(chan struct{})}
		c.route.from = p.id
		_, err := fmt.Sscanf(address, "node%d:", &c.route.to)
		return c, err
	}
	return &peer.Dialer{Dial: dial, Silence: requestSilence}
}

// A connection is the client's end. Each Write is one request. It has no deadlines: a step decides when a request fails.
type connection struct {
	net.Conn
	network   *network
	sender    *process
	route     route
	responses chan []byte
	unread    []byte
	closed    chan struct{}
	closing   sync.Once
}

func (c *connection) Write(frame []byte) (int, error) {
	r := kbin.Reader{Src: bytes.Clone(frame[4:])}
	key, version, correlation := r.Int16(), r.Int16(), r.Int32()
	r.NullableString() // the client id
	if key == private.RaftKey {
		c.network.send(c.route, packet{c.sender, r.Src})
		return len(frame), nil
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := req.ReadFrom(r.Src); err != nil {
		return 0, err
	}
	if key == kmsg.ApiVersions.Int16() {
		c.respond(correlation, servedVersions)
	} else {
		c.network.setCall(c.route.from, &call{conn: c, correlation: correlation, req: req})
	}
	return len(frame), nil
}

var servedVersions = &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
	{ApiKey: kmsg.Fetch.Int16(), MaxVersion: 18},
	{ApiKey: kmsg.FetchSnapshot.Int16(), MaxVersion: 1},
}}

func (c *connection) respond(correlation int32, resp kmsg.Response) {
	frame := kbin.AppendInt32(make([]byte, 4), correlation)
	if resp.IsFlexible() {
		frame = append(frame, 0) // no tags
	}
	frame = resp.AppendTo(frame)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	c.responses <- frame
}

func (c *connection) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		select {
		case c.unread = <-c.responses:
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *connection) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return nil
}

func (c *connection) SetReadDeadline(time.Time) error { return nil }
