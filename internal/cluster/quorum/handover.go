package quorum

import (
	"context"
	"time"
)

// Resign hands leadership to the voter with the longest log, and waits briefly for it to take over.
func (q *Quorum) Resign(ctx context.Context) {
	q.handOver(ctx, func(int32) bool { return true })
}

// SetUnreachable sets whether brokers may be unable to reach this voter. The voter reports that to the leader in its heartbeat responses.
func (q *Quorum) SetUnreachable(unreachable bool) { q.unreachable.Store(unreachable) }

// YieldToReachable is like Resign, but hands over only to a voter that has just reported that brokers reach it and that its disk is
// healthy.
func (q *Quorum) YieldToReachable(ctx context.Context) (asked, tookOver bool) {
	return q.handOver(ctx, func(id int32) bool { return time.Since(q.peers[id].healthyAt) < q.o.Timers.fetch() })
}

// handOver transfers leadership to an eligible voter, and waits for it to take over. eligible is called with mu held, and only for
// voters in q.peers.
func (q *Quorum) handOver(ctx context.Context, eligible func(id int32) bool) (asked, tookOver bool) {
	if ctx.Err() != nil {
		return false, false
	}
	err := q.drive(func() error {
		asked = q.transferTo(eligible)
		return nil
	})
	if err != nil || !asked {
		return false, false
	}
	ctx, cancel := context.WithTimeout(ctx, q.o.Timers.fetch())
	defer cancel()
	if _, err := q.status.Await(ctx, func(s Status) bool { return s.Leader >= 0 && s.Leader != q.o.NodeID }); err != nil {
		q.o.Logger.Warn("no other voter has taken over the leadership of the quorum")
		return true, false
	}
	return true, true
}
