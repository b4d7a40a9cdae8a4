package quorum

import (
	"context"
	"time"
)

// Resign hands leadership to the voter with the longest log, and waits briefly for it to take over.
func (q *Quorum) Resign(ctx context.Context) {
	q.handOver(ctx, func(int32) bool { return true })
}

// SetUnreachable sets what this voter tells the leader: whether brokers may be unable to reach it.
func (q *Quorum) SetUnreachable(unreachable bool) { q.unreachable.Store(unreachable) }

// YieldToReachable is Resign, but only to a voter that has just said that brokers reach it and that its disk is healthy.
func (q *Quorum) YieldToReachable(ctx context.Context) (asked, tookOver bool) {
	return q.handOver(ctx, func(id int32) bool { return time.Since(q.peers[id].fitAt) < q.o.Timers.fetch() })
}

// handOver calls eligible with mu held, for voters that are in q.peers.
func (q *Quorum) handOver(ctx context.Context, eligible func(id int32) bool) (asked, tookOver bool) {
	if ctx.Err() != nil {
		return false, false
	}
	if err := q.drive(func() error { asked = q.transferTo(eligible); return nil }); err != nil || !asked {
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
