package replica

import (
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
)

// A moveThrottle limits the copies of the balancer's moves. It counts only replicas that are being added, and not what they
// copy to keep up with new records. So a move ends however fast producers write.
type moveThrottle struct {
	limit throttle

	mu     lock.Mutex
	copies map[copyKey]copyState
}

type copyKey struct {
	tp       TopicPartition
	follower int32
}

type copyState struct {
	highWatermark Offset // the leader's, at the last transfer
	credit        int64  // bytes that producers have added since the move began, and that were not copied yet
}

func (t *moveThrottle) configure(rule *throttleRule) {
	t.limit.rule.Store(rule)
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.copies, func(k copyKey, _ copyState) bool { return !rule.covers(k.tp) })
}

func (t *moveThrottle) covers(p *Partition, follower int32) bool {
	if !t.limit.rule.Load().covers(p.tp) {
		return false
	}
	meta := p.Metadata()
	return slices.Contains(meta.Adding, follower) && !slices.Contains(meta.ISR, follower)
}

func (t *moveThrottle) holds(p *Partition, follower int32) bool {
	return t.covers(p, follower) && t.limit.holds(p, follower)
}

func (t *moveThrottle) record(p *Partition, follower int32, bytes int64, highWatermark Offset) {
	log := p.Log()
	if log == nil || !t.covers(p, follower) {
		return
	}
	perOffset := float64(log.Size()) / float64(max(log.EndOffset()-log.LocalStartOffset(), 1))
	t.mu.Lock()
	if t.copies == nil {
		t.copies = map[copyKey]copyState{}
	}
	key := copyKey{p.tp, follower}
	s, known := t.copies[key]
	if known {
		s.credit += int64(float64(max(highWatermark-s.highWatermark, 0)) * perOffset)
	}
	free := min(s.credit, bytes)
	t.copies[key] = copyState{highWatermark, s.credit - free}
	t.mu.Unlock()
	t.limit.record(p.tp, bytes-free)
}
