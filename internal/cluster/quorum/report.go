package quorum

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A report is what Describe and Problem need of the state under Quorum.mu. They do not take that lock, which is held over writes to
// the disk. A report is immutable.
type report struct {
	status    Status
	problem   error
	followers map[int32]progress // of the other voters, while this node leads
}

// publishReport stores the report that goes with a status. mu is held.
func (q *Quorum) publishReport(s Status) {
	r := &report{status: s, problem: q.findProblem(s)}
	if s.Leader == q.o.NodeID && len(q.peers) > 0 {
		r.followers = map[int32]progress{}
		q.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if other := q.peers[nodeID(id)]; other != nil && p.Match > 0 {
				r.followers[nodeID(id)] = progress{end: Offset(p.Match), fetchedAt: other.heardAt, caughtUpAt: other.caughtUpAt}
			}
		})
	}
	q.report.Store(r)
}

// reportTime is the time for which the report holds. While a write holds the lock, the voters' messages wait, and are not in it.
func (q *Quorum) reportTime() time.Time {
	if since := q.mu.since.Load(); since != nil {
		return *since
	}
	return time.Now()
}

// Problem says what is wrong with this node's part in the quorum and what to do, or is nil. It never waits for the disk.
func (q *Quorum) Problem() error {
	s, r := q.status.Load(), q.report.Load() // in this order, the report is not older than the status
	switch {
	case q.mu.hung():
		return fmt.Errorf("a write to %s has not finished within %v: check the disk", q.log.Dir(), slowDiskMax)
	case s.Leader < 0 && r.status.Leader == q.o.NodeID && time.Since(q.reportTime()) >= q.o.Timers.tick(): // see disown
		return fmt.Errorf("this node has given up the leadership of the quorum, and waits for a write to %s", q.log.Dir())
	}
	return r.problem
}
