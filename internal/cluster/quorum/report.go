package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A report is an immutable copy of the state that Describe and Problem need. They do not take Quorum.mu, because that lock is held
// during writes to the disk.
type report struct {
	status    Status
	problem   error
	followers map[int32]progress // the other voters' progress, while this node leads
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

// reportTime returns the time up to which the report is current. While a write holds the lock, the voters' messages wait and are
// missing from the report.
func (q *Quorum) reportTime() time.Time {
	if since := q.mu.since.Load(); since != nil {
		return *since
	}
	return time.Now()
}
