package journal

import "time"

// A follower waits for one fsync in each fetch round. If the next fsync began as soon as the last had ended, a follower that was just
// released would always miss it, and each of its rounds would take two. So after a slow fsync, the next waits a moment for them.
const (
	// slowSync is the duration from which an fsync takes longer than a fetch round.
	slowSync = time.Millisecond
	// gatherMax bounds the wait. It is also at most half of the last fsync's duration.
	gatherMax = time.Millisecond
)

// A gathering says for whom the next group waits. It is guarded by Journal.turn.
type gathering struct {
	waiters int // calls of Stream.Sync
	until   time.Time
}

// expectWaiters follows the fsync of g. The caller has the turn, and mu is held.
func (j *Journal) expectWaiters(g *group, took time.Duration) {
	j.gathering = gathering{}
	if took < slowSync || g.waiters == 0 {
		return
	}
	j.gathering = gathering{waiters: g.waiters, until: time.Now().Add(min(took/2, gatherMax))}
	if j.pending != nil {
		j.gathering.waiters += j.pending.waiters
	}
}

// gather returns when the pending group has the waiters that are expected, or their time is up. The caller has the turn.
func (j *Journal) gather() {
	left := time.Until(j.gathering.until)
	if left <= 0 {
		return
	}
	timeUp := time.NewTimer(left)
	defer timeUp.Stop()
	for !j.gathered() {
		select {
		case <-j.joined:
		case <-timeUp.C:
			return
		}
	}
}

func (j *Journal) gathered() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.pending == nil || j.pending.waiters >= j.gathering.waiters
}

// join counts a waiter of g. mu is held.
func (j *Journal) join(g *group) {
	g.waiters++
	signal(j.joined)
}

// signal leaves a token in c, unless it has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
