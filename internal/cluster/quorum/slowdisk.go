package quorum

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
)

// slowDiskMax is how long a leader waits for its disk if a voter with a healthy disk can take over.
const slowDiskMax = 5 * time.Second

// A diskLock is a mutex that records since when it is held, because its holder may wait for the disk.
type diskLock struct {
	held  chan struct{}
	since atomic.Pointer[time.Time] // nil while nobody holds it
}

func (l *diskLock) Lock() {
	l.held <- struct{}{}
	l.since.Store(new(time.Now()))
}

func (l *diskLock) Unlock() {
	l.since.Store(nil)
	<-l.held
}

// hung reports whether the holder has had the lock for slowDiskMax.
func (l *diskLock) hung() bool {
	since := l.since.Load()
	return since != nil && time.Since(*since) >= slowDiskMax
}

// A successor is the voter that last answered a heartbeat with a healthy disk, while the other voters were a majority.
// Without that majority, the election and every commit would need this disk anyway. It is read without Quorum.mu.
type successor struct {
	id int32
	at time.Time
}

func (q *Quorum) noteAnswer(m *message) {
	if m.raft.GetType() != pb.MsgHeartbeatResp || !q.status.Load().Voters.has(m.from) {
		return
	}
	q.answers.Add(1)
	if q.noteHeard(m.from.id) && !m.slowDisk {
		q.successor.Store(&successor{m.from.id, time.Now()})
	}
}

// noteHeard reports whether a majority of the voters, without this one, has answered lately.
func (q *Quorum) noteHeard(id int32) bool {
	q.answeredMu.Lock()
	defer q.answeredMu.Unlock()
	if q.answeredAt == nil {
		q.answeredAt = map[int32]time.Time{}
	}
	q.answeredAt[id] = time.Now()
	maps.DeleteFunc(q.answeredAt, func(_ int32, at time.Time) bool { return time.Since(at) >= q.o.Timers.fetch() })
	return len(q.answeredAt) > len(q.status.Load().Voters.IDs())/2
}

// Replaceable reports whether the quorum could go on without this leader's disk.
func (q *Quorum) Replaceable() bool {
	_, ok := q.healthySuccessor()
	return ok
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
			guard.ControllerYield.WarnSometimes(q.o.Logger, "asking another voter to lead the quorum, because the metadata disk is stalled",
				"voter", id)
			q.raft.TransferLeader(raftID(id))
		}
	}
}

// withKeepAlive runs work, which may wait for the disk. Raft does not run during that time, and the status is not published. So a timer
// repeats the latest heartbeats, and a slow disk causes no election; raft tolerates duplicate messages. The timer also withdraws this
// node's leadership once another voter has taken over, or should. mu is held. keeps I8
func (q *Quorum) withKeepAlive(work func() error) error {
	leads := q.leads()
	if !leads {
		q.withdrawLeadership()
	}
	if q.sole() {
		return work()
	}
	heartbeats := map[*link][]byte{}
	for _, p := range q.peers {
		if p.link != nil && time.Since(p.heartbeatAt) < writeTimeout && (leads || p == q.peers[q.status.Load().Leader]) {
			heartbeats[p.link] = p.heartbeat
		}
	}
	ctx, cancel := context.WithCancel(q.ctx)
	ended := make(chan struct{})
	timer := time.AfterFunc(q.o.Timers.tick(), func() { // work usually returns before the timer fires
		defer close(ended)
		if q.repeatHeartbeats(ctx, heartbeats, leads) && q.withdrawLeadership() {
			guard.ControllerYield.Warn(q.o.Logger, "giving up the leadership of the quorum, because the metadata disk is stalled",
				"dir", q.log.Dir())
		}
	})
	defer func() {
		cancel()
		if !timer.Stop() {
			<-ended
		}
	}()
	return work()
}

// repeatHeartbeats sends the heartbeats at each tick until ctx ends or writeTimeout passes. A leader gives up earlier if its disk is
// stalled and another voter's is not, or if no voter has answered for so long that the others may have elected a leader.
func (q *Quorum) repeatHeartbeats(ctx context.Context, heartbeats map[*link][]byte, leads bool) (gaveUp bool) {
	began, answers, silentTicks := time.Now(), q.answers.Load(), 0
	for ctx.Err() == nil {
		silentTicks++
		if q.answers.Load() != answers {
			answers, silentTicks = q.answers.Load(), 0
		}
		_, stalled := q.disk()
		waited := time.Since(began)
		shouldYield := q.Replaceable() && (stalled || waited > slowDiskMax)
		mayBeReplaced := silentTicks > 2*electionTicks
		if waited > writeTimeout || (leads && (shouldYield || mayBeReplaced)) {
			return true
		}
		for l, body := range heartbeats {
			l.put(body)
		}
		timing.Sleep(ctx, q.o.Timers.tick())
	}
	return false
}

// withdrawLeadership removes this node as the leader from the status, while a disk write holds mu. It reports whether this node was the
// leader. Without it, brokers would keep sending heartbeats here, and lose their sessions at the next leader.
func (q *Quorum) withdrawLeadership() bool {
	s := q.status.Load()
	if s.Leader != q.o.NodeID {
		return false
	}
	s.Leader, s.LeaderAddress, s.Active = -1, "", false
	q.status.Store(s)
	return true
}
