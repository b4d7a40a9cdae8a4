package replica

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// A moveThrottle limits the copies of the balancer's moves. It counts only replicas that are being added, and not what they
// copy to keep up with new records. So a move ends however fast producers write.
type moveThrottle struct {
	limit throttle

	mu     lock.Mutex
	copies map[copyKey]copyState
}

// moveFetchWait is how long a fetch waits while a move is held back. Short pauses keep the copy from running in bursts.
const moveFetchWait = 25 * time.Millisecond

type copyKey struct {
	tp       TopicPartition
	follower int32
}

type copyState struct {
	from, highWatermark Offset // of the last transfer
	credit              Offset // how many offsets may be copied without counting
}

func (t *moveThrottle) configure(rule *throttleRule) {
	if before := t.limit.rule.Swap(rule); before != nil && rule != nil && rule.bytesPerSecond > before.bytesPerSecond {
		t.limit.mu.Lock()
		t.limit.paidUntil = time.Now() // a higher rate applies at once
		t.limit.mu.Unlock()
	}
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

// holds reports whether a follower's copy has to wait. It never delays a follower that the high watermark waits for,
// because producers would be delayed too.
func (t *moveThrottle) holds(p *Partition, follower int32) bool {
	return t.covers(p, follower) && t.limit.holds(p, follower) &&
		!slices.ContainsFunc(p.Followers(), func(f Follower) bool { return f.ID == follower && f.joining })
}

// record counts a transfer that starts at offset from. Each offset by which the leader's high watermark grows exempts one
// offset from the limit. The number of offsets in a transfer is known only at the next one, so the previous one is the estimate.
func (t *moveThrottle) record(p *Partition, follower int32, bytes int64, from, highWatermark Offset) {
	if !t.covers(p, follower) {
		return
	}
	t.mu.Lock()
	if t.copies == nil {
		t.copies = map[copyKey]copyState{}
	}
	key := copyKey{p.tp, follower}
	s, known := t.copies[key]
	if copied := from - s.from; known && copied > 0 {
		s.credit += max(highWatermark-s.highWatermark, 0)
		free := min(s.credit, copied)
		s.credit, bytes = s.credit-free, int64(float64(bytes)*float64(copied-free)/float64(copied))
	}
	t.copies[key] = copyState{from, highWatermark, s.credit}
	t.mu.Unlock()
	t.limit.charge(p.tp, bytes, 4*moveFetchWait)
}
