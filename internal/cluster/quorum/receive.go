package quorum

import (
	"bytes"
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
)

// inboxLength bounds the messages that wait while this node writes to its disk. Raft repeats what is dropped.
const inboxLength = 256

// Receive handles the body of a private.RaftKey request, and returns an error if it refuses the message. conn ends when the message's
// connection closes. Receive does not wait for the disk, because the sender would mistake a slow fsync for a dead connection.
func (q *Quorum) Receive(conn context.Context, body []byte) error {
	m, err := q.decodeForSelf(body)
	if m == nil {
		return err
	}
	switch {
	case m.kind == kindSuperseded:
		offer(q.notices, m)
	case q.fromFormerQuorum(m):
		offer(q.formerVoters, m)
	default:
		q.noteAnswer(m)
		offer(q.inbox, func() { q.logRefusal(m, q.deliver(conn, m)) })
	}
	return nil
}

// offer queues a value, or drops it if the queue is full. That is safe, because senders repeat every message.
func offer[T any](queue chan<- T, value T) {
	select {
	case queue <- value:
	default:
	}
}

func (q *Quorum) runInbox() {
	for {
		select {
		case <-q.ctx.Done():
			return
		case input := <-q.inbox:
			input()
		}
	}
}

func (q *Quorum) logRefusal(m *message, err error) {
	if err != nil {
		q.refusals.Do(func() { q.o.Logger.Warn("refused a raft message", "from", m.from.id, "error", err) })
	}
}

// decodeForSelf returns the message in body, or nil if it is not for this node.
func (q *Quorum) decodeForSelf(body []byte) (*message, error) {
	m, err := decodeMessage(bytes.Clone(body))
	switch {
	case err != nil:
		return nil, fmt.Errorf("malformed raft message: %w", err)
	case m.clusterID != q.o.ClusterID:
		return nil, fmt.Errorf("node %d has cluster id %q, but this node has %q: format all nodes with the same cluster id",
			m.from.id, m.clusterID, q.o.ClusterID)
	case m.kind == kindSuperseded: // the new voter may have this node's id
	case m.kind == kindGreeting && m.from == q.self() && m.to == q.self():
		q.ownGreetings.Add(1)
		return nil, nil
	case m.from.id == q.o.NodeID:
		return nil, fmt.Errorf("the node at %q has node.id %d too: give each node its own", m.address, q.o.NodeID)
	case m.to.id != q.o.NodeID:
		return nil, fmt.Errorf("node %d takes this node, %d, for voter %d: check the addresses of the voters",
			m.from.id, q.o.NodeID, m.to.id)
	case m.to.directory != kmeta.UUID{} && m.to.directory != q.o.DirectoryID:
		return nil, nil // the message is for this node's former directory id, which Problem reports. keeps I5
	}
	return m, nil
}

func (q *Quorum) deliver(conn context.Context, m *message) error {
	err := q.drive(func() error { return q.receive(conn, m) })
	if s := q.status.Load(); s.Stalled || s.Err != nil {
		return nil // this node's own disk has failed, which is logged elsewhere
	}
	return err
}

func (q *Quorum) receive(conn context.Context, m *message) error {
	// A request is accepted from any node, because this node's voters may be out of date. A response is accepted only from a voter, or
	// from a node that is about to become one and answers a greeting.
	_, listed := q.voters.find(m.from.id)
	fromFutureVoter := !listed && m.kind == kindPosition
	if m.isResponse() && !q.voters.has(m.from) && !fromFutureVoter {
		return nil
	}
	p := q.peer(m.from.id)
	p.directory, p.address = m.from.directory, m.address
	p.position = m.position
	p.heardAt = time.Now()
	if p.conn != conn {
		p.forgetConn()
		p.conn = conn
		p.unwatch = context.AfterFunc(conn, func() {
			select {
			case q.inbox <- func() { q.disconnected(m.from.id) }: // queued, so that it runs after the connection's last message
			case <-q.ctx.Done():
			}
		})
		if m.kind != kindRaft {
			q.planCampaign(-1) // the newly connected voter may complete a majority
		}
	}
	switch m.kind {
	case kindGreeting:
		q.send(m.from.id, &message{kind: kindPosition})
	case kindPosition:
		p.greetedAt = p.heardAt
	case kindNeedSnapshot:
		q.needSnapshot = true
	case kindLostLog:
		// Raft never lowers what a follower has acknowledged within an epoch, so the epoch has to end.
		countsLostRecords := q.leads() && Offset(q.raft.Status().Progress[raftID(m.from.id)].Match) > m.position.end
		if countsLostRecords && !q.transferLeadership(m.from.id) {
			return q.restartRaft()
		}
	case kindRaft:
		return q.step(p, m)
	}
	return nil
}

// step applies this package's own rules to a raft message, and then gives the message to raft.
func (q *Quorum) step(p *peerState, m *message) error {
	r := m.raft
	epoch := Epoch(r.GetTerm())
	switch r.GetType() {
	case pb.MsgVote, pb.MsgPreVote:
		if q.senderIsStranded(m) {
			return q.enterEpoch(epoch - 1)
		}
		if !q.maySupport(logPosition{Epoch(r.GetLogTerm()), Offset(r.GetIndex())}, m.voters) {
			return nil
		}
		if r.GetType() == pb.MsgPreVote && q.outranks(m) {
			q.deferring = true
		}
	case pb.MsgPreVoteResp:
		if q.deferring && !r.GetReject() {
			return nil
		}
	case pb.MsgVoteResp:
		if !r.GetReject() {
			p.granted = epoch
		}
	case pb.MsgHeartbeatResp:
		p.healthyAt = p.heardAt
		if m.slowDisk || m.unreachable {
			p.healthyAt = time.Time{}
		}
	case pb.MsgAppResp:
		if epoch != q.election.LeaderEpoch || !q.leads() || r.GetReject() {
			break
		}
		if err := q.checkBoundary(Offset(r.GetIndex())); err != nil {
			return err
		}
		if Offset(r.GetIndex()) > q.stable {
			return fmt.Errorf("node %d acknowledges offset %d, but the leader's log ends at %d", m.from.id, r.GetIndex(), q.stable)
		}
	case pb.MsgApp, pb.MsgHeartbeat:
		if epoch < q.election.LeaderEpoch {
			break
		}
		if err := q.checkLeaderMessage(m); err != nil {
			return err
		}
	}
	if m.position.end >= q.stable {
		p.caughtUpAt = p.heardAt
	}
	return q.stepPeer(r)
}

// checkLeaderMessage examines an append or a heartbeat of the current leader before raft sees it. It notices if this node has lost
// acknowledged records, and when it has caught up again.
func (q *Quorum) checkLeaderMessage(m *message) error {
	r := m.raft
	if q.startedSole && q.sole() {
		// Following would mix the records that this node has committed alone with the leader's log. keeps I11
		q.err = q.secondClusterError(m.address)
		return q.err
	}
	q.pushedAt = time.Now()
	// A heartbeat's commit offset is never beyond what its receiver has acknowledged.
	lostRecords := r.GetType() == pb.MsgHeartbeat && Offset(r.GetCommit()) > q.stable
	if lostRecords {
		if q.rejoin == nil {
			guard.MetadataDamage.Warn(q.o.Logger, "the metadata log has lost records that it acknowledged; it is copied from the leader",
				"end", q.stable, "acknowledged", r.GetCommit())
			if err := q.beginRejoin(); err != nil {
				return q.diskFailed(err)
			}
		}
		r.Commit = nil
		q.send(m.from.id, &message{kind: kindLostLog})
	}
	if err := q.checkBoundaries(r); err != nil {
		return err
	}
	q.noteLeaderEnd(Epoch(r.GetTerm()), m.position.end)
	if err := q.finishRejoin(); err != nil {
		return q.diskFailed(err)
	}
	return nil
}

// disconnected starts an election at once when the leader's connection closes, as it does when its process dies.
func (q *Quorum) disconnected(id int32) {
	q.driveAndLog(func() error {
		if p := q.peers[id]; p != nil && p.conn != nil && p.conn.Err() != nil {
			p.heardAt = p.heardAt.Add(-q.o.Timers.fetch()) // no longer a candidate for a transfer
		}
		if q.raft.BasicStatus().Lead != raftID(id) {
			return nil
		}
		err := q.raft.ForgetLeader()
		q.planCampaign(id)
		return err
	})
}
