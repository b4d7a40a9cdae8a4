package quorum

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/wire/peer"
)

// slowDiskMax is how long a leader waits for its disk if a voter with a healthy disk can take over.
const slowDiskMax = 5 * time.Second

// A successor is the voter that last answered a heartbeat with a healthy disk. It is read without Quorum.mu.
type successor struct {
	id int32
	at time.Time
}

func (q *Quorum) noteSuccessor(m *message) {
	if m.raft.GetType() == pb.MsgHeartbeatResp && !m.slowDisk && q.status.Load().Voters.has(m.from) {
		q.successor.Store(&successor{m.from.id, time.Now()})
	}
}

func (q *Quorum) healthySuccessor() (id int32, ok bool) {
	if s := q.successor.Load(); s != nil && time.Since(s.at) < q.o.Timers.fetch() {
		return s.id, true
	}
	return -1, false
}

func (q *Quorum) disk() (slow, stalled bool) {
	if q.o.Disk == nil {
		return false, false
	}
	return q.o.Disk()
}

// yieldIfStalled hands leadership to a voter with a healthy disk. mu is held.
func (q *Quorum) yieldIfStalled() {
	if _, stalled := q.disk(); stalled && q.leads() {
		if id, ok := q.healthySuccessor(); ok {
			q.raft.TransferLeader(raftID(id))
		}
	}
}

// keepAlive repeats the latest heartbeats until stop is called, so that a slow fsync causes no election. Raft allows
// the network to repeat any message. A leader gives up if its disk is stalled and another voter's is not. mu is held.
func (q *Quorum) keepAlive() (stop func()) {
	leads, began := q.leads(), time.Now()
	heartbeats := map[*link][]byte{}
	for _, p := range q.peers {
		if p.link != nil && time.Since(p.heartbeatAt) < writeTimeout && (leads || p == q.peers[q.status.Load().Leader]) {
			heartbeats[p.link] = p.heartbeat
		}
	}
	if len(heartbeats) == 0 {
		return func() { q.lastWrite = time.Since(began) }
	}
	ctx, cancel := context.WithCancel(q.ctx)
	var repeating sync.WaitGroup
	repeating.Go(func() {
		for peer.Sleep(ctx, q.o.Timers.tick(), nil) {
			_, stalled := q.disk()
			_, replaceable := q.healthySuccessor()
			if waited := time.Since(began); waited > writeTimeout || leads && replaceable && (stalled || waited > slowDiskMax) {
				q.disown()
				return
			}
			for l, body := range heartbeats {
				l.put(body)
			}
		}
	})
	return func() {
		cancel()
		repeating.Wait()
		q.lastWrite = time.Since(began)
	}
}

// disown stops answering as the leader while the disk holds mu. Brokers would else stay with this node, and lose their sessions at the next.
func (q *Quorum) disown() {
	if s := q.status.Load(); s.Leader == q.o.NodeID {
		s.Leader, s.LeaderAddress, s.Active = -1, "", false
		q.status.Store(s)
		q.o.Logger.Warn("giving up the leadership of the quorum, because the metadata disk is stalled", "dir", q.log.Dir())
	}
}
