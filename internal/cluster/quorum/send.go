package quorum

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// peersMax bounds Quorum.peers. When it is reached, peers that are not voters are dropped.
	peersMax = 64
	// queueLength bounds the messages that wait for one peer. Raft repeats what is dropped.
	queueLength = 64
)

// A peerState is what is known of another controller. It is guarded by Quorum.mu.
type peerState struct {
	directory           kmeta.UUID
	address             string // from the peer's own messages
	position            logPosition
	heardAt, caughtUpAt time.Time
	greetedAt           time.Time // when the peer last answered a greeting
	granted             Epoch     // the epoch in which the peer last voted for this node
	// healthyAt is when the peer last answered a heartbeat. It is zero if that answer reported a slow disk, or that brokers do not
	// reach the peer.
	healthyAt time.Time

	conn    context.Context // ends with the connection of the peer's latest message
	unwatch func() bool

	link        *link
	moved       bool   // the link uses the peer's own address, because the one in the voter set failed
	heartbeat   []byte // the latest heartbeat or heartbeat response that was sent to the peer
	heartbeatAt time.Time
}

func (p *peerState) forgetConn() {
	if p.unwatch != nil {
		p.unwatch()
	}
}

func (p *peerState) dropLink() {
	if p.link != nil {
		p.link.stop()
	}
	p.link = nil
}

func (q *Quorum) peer(id int32) *peerState {
	if p := q.peers[id]; p != nil {
		return p
	}
	for other, p := range q.peers {
		if _, votes := q.voters.find(other); !votes && len(q.peers) >= peersMax {
			p.forgetConn()
			p.dropLink()
			delete(q.peers, other)
		}
	}
	q.peers[id] = &peerState{}
	return q.peers[id]
}

// address returns the address of a controller, or "" if it is unknown.
func (q *Quorum) address(id int32) string {
	if id == q.fetchedFrom.id && q.fetchedFrom.epoch == q.election.LeaderEpoch && q.fetchedFrom.address != "" {
		return q.fetchedFrom.address
	}
	listed, own := q.voters.Address(id), ""
	p := q.peers[id]
	if id == q.o.NodeID {
		own = q.ownAddress()
	} else if p != nil {
		own = p.address
	}
	listedFailed := p != nil && p.moved
	if own != "" && (!routable(listed) || listedFailed) {
		return own
	}
	return listed
}

func (q *Quorum) ownAddress() string { return endpointAddress(q.o.Endpoints, q.o.Listener) }

func routable(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && !peer.IsWildcard(host)
}

func (q *Quorum) greetVoters() {
	for _, id := range q.voters.IDs() {
		if id != q.o.NodeID && q.votesIn(q.voters) {
			q.send(id, &message{kind: kindGreeting})
		}
	}
}

func (q *Quorum) sendRaft(r *pb.Message) {
	to := nodeID(r.GetTo())
	switch r.GetType() {
	case pb.MsgSnap:
		q.send(to, &message{kind: kindNeedSnapshot})
		return
	case pb.MsgVote, pb.MsgPreVote:
		q.deferring = false
		if voters := q.voters.IDs(); q.maySupport(q.position(), voters) {
			q.send(to, &message{raft: r, voters: voters})
		}
		return
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		if q.fetched {
			return // raft is answering a Fetch response, and the leader expects no raft message for that
		}
	}
	q.send(to, &message{raft: r, batches: q.batchesOf(r.Entries)})
}

// send queues a message. It never waits.
func (q *Quorum) send(to int32, m *message) {
	p := q.peer(to)
	if p.link != nil && p.link.failed.Swap(false) {
		p.moved = !p.moved
	}
	address := q.address(to)
	if address == "" {
		return
	}
	voter, _ := q.voters.find(to)
	m.clusterID, m.from, m.to = q.o.ClusterID, q.self(), replicaKey{to, voter.VoterDirectoryID}
	m.address, m.position = q.ownAddress(), q.position()
	if m.isResponse() {
		m.to.directory = p.directory // the requester may have another directory id than the voter that this node knows
	}
	m.slowDisk, _ = q.disk()
	m.unreachable = q.unreachable.Load()
	body, err := m.encode()
	if err != nil {
		q.o.Logger.Error("cannot encode a raft message", "error", err)
		return
	}
	if p.link != nil && p.link.address != address {
		p.dropLink()
	}
	if p.link == nil {
		p.link = q.startLink(address)
	}
	if t := m.raft.GetType(); t == pb.MsgHeartbeat || t == pb.MsgHeartbeatResp {
		p.heartbeat, p.heartbeatAt = body, time.Now()
	}
	p.link.put(body)
}

// A link sends messages to one address, in order, over one connection.
type link struct {
	address string
	queue   chan []byte
	stop    context.CancelFunc
	failed  atomic.Bool // an attempt to connect has failed, or a connection has ended without an answer
}

func (l *link) put(body []byte) { offer(l.queue, body) }

func (q *Quorum) startLink(address string) *link {
	ctx, stop := context.WithCancel(q.ctx)
	l := &link{address: address, queue: make(chan []byte, queueLength), stop: stop}
	q.background.Go(func() { q.runLink(ctx, l) })
	return l
}

func (q *Quorum) runLink(ctx context.Context, l *link) {
	var stream *peer.Stream
	var successor <-chan *peer.Stream
	defer func() {
		if stream != nil {
			stream.Close()
		}
	}()
	for {
		req := &private.Message{APIKey: private.RaftKey}
		select {
		case <-ctx.Done():
			return
		case req.Body = <-l.queue:
		case stream = <-successor:
			successor = q.successorOf(ctx, stream, l.address)
			continue
		}
		if stream != nil && stream.Send(ctx, req) == nil {
			continue
		}
		if stream != nil && !stream.Answered() {
			l.failed.Store(true) // another node may have that address, and refuse the messages
		}
		var err error
		if stream, err = q.openStream(ctx, l.address); err == nil {
			err = stream.Send(ctx, req)
		}
		successor = q.successorOf(ctx, stream, l.address)
		if errors.Is(err, ErrKafkaVoter) {
			q.o.Logger.Error("cannot use a voter", "address", l.address, "error", err)
			timing.Sleep(ctx, 2*q.o.Dialer.Timeout())
		}
		if err != nil {
			q.o.Logger.Debug("cannot reach a voter", "address", l.address, "error", err)
			l.failed.Store(true)
			for len(l.queue) > 0 {
				<-l.queue
			}
		}
	}
}

// openStream connects to a controller. The stream closes itself when its connection is dead.
func (q *Quorum) openStream(ctx context.Context, address string) (*peer.Stream, error) {
	conn, err := q.o.Dialer.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	if conn.Serves(kmsg.Vote) {
		conn.Close()
		return nil, ErrKafkaVoter
	}
	stream := conn.Stream()
	q.background.Go(func() {
		q.o.Logger.Debug("a connection to a voter ended", "address", address, "error", stream.Monitor())
	})
	return stream, nil
}
