package api

import (
	"math"

	"github.com/quire-log/quire/internal/replica"
)

// The parts of Fetch that concern followers.

func (head *fetchRequest) fromFollower() bool { return head.replica >= 0 }

func (head *fetchRequest) watch(p *replica.Partition, part *fetchPart, w *replica.Waiter) {
	if head.fromFollower() {
		p.WatchAppends(w)
	}
	if !head.fromFollower() || part.ask.highWatermark != math.MaxInt64 {
		p.Watch(w)
	}
}

// hasNews reports whether a follower waits for a high watermark or a log start offset that it lacks.
func (p *fetchPart) hasNews() bool {
	r := &p.result
	return min(int64(r.HighWatermark), p.ask.offset) > p.ask.highWatermark || (p.cached != nil && int64(r.LogStart) > p.ask.logStart)
}

func (h *Data) countReplication(s *fetchState) {
	for i := range s.parts {
		if part := &s.parts[i]; part.result.Data.Size > 0 {
			if p := h.partition(&s.head, part.key); p != nil {
				p.SentToFollower(s.head.replica, replica.Offset(part.ask.offset), part.result.Data.Size)
			}
		}
	}
}
