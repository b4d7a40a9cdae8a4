package replica

import (
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// A fetch session skips a partition that has nothing new for its client. It registers an Idle with the partition, which
// the next change ends. Until then, each request of the session counts as a fetch of that partition. keeps I12

// An IdleSet has the idle partitions of one fetch session.
type IdleSet struct {
	C chan struct{} // is signalled when an Idle ends

	mu    lock.Mutex // a leaf; guards the fields below, and the over and until of each Idle
	heard time.Time  // when the latest request arrived
	ended []*Idle
}

// An Idle is one partition's time in an IdleSet.
type Idle struct {
	Owner any

	set     *IdleSet
	watches [2]watch
	over    bool
	until   time.Time // IdleSet.heard at the time when the Idle ended
}

// NewIdleSet returns an empty set.
func NewIdleSet() *IdleSet { return &IdleSet{C: make(chan struct{}, 1)} }

// Heard notes a request of the session.
func (s *IdleSet) Heard(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard = at
}

// Wake signals C.
func (s *IdleSet) Wake() { signal(s.C) }

// Ended returns the Idles that a change has ended since the last call. The caller stops them.
func (s *IdleSet) Ended() []*Idle {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := s.ended
	s.ended = nil
	return ended
}

// changes counts the changes of a partition that wake a waiter.
func (p *Partition) changes() uint32 { return p.waiters.wakes.Load() + p.followers.wakes.Load() }

// Add makes a partition idle. seen is the Fetched.Changes of the session's last read, and follower is -1 for a consumer.
// It returns nil if the partition has changed since, or if the follower is not in the ISR and at the log end offset.
func (s *IdleSet) Add(p *Partition, seen uint32, follower int32, owner any) *Idle {
	i := &Idle{Owner: owner, set: s}
	i.watches = [2]watch{{idle: i, list: &p.waiters}, {idle: i, list: &p.followers}}
	p.waiters.add(&i.watches[0])
	if follower >= 0 {
		p.followers.add(&i.watches[1])
	}
	if p.changes() != seen || (follower >= 0 && !p.markFollowerIdle(i, follower)) {
		i.Stop()
		return nil
	}
	return i
}

// markFollowerIdle lets i count as the follower's fetches. It fails unless the follower is in the ISR, at the log end
// offset, and not idle already.
func (p *Partition) markFollowerIdle(i *Idle, follower int32) bool {
	s := p.state.Load()
	if s.isr == nil {
		return false
	}
	s.isr.mu.Lock()
	defer s.isr.mu.Unlock()
	f := s.isr.follower(follower)
	if f == nil || !f.InSync || f.idle != nil || f.LogEnd != s.log.EndOffset() {
		return false
	}
	f.idle = i
	return true
}

// Stop ends the Idle. Ended does not return it, unless a change has ended it already.
func (i *Idle) Stop() {
	i.end(false)
	for n := range i.watches {
		i.watches[n].list.remove(&i.watches[n])
	}
}

func (i *Idle) end(report bool) {
	s := i.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if i.over {
		return
	}
	i.over, i.until = true, s.heard
	if report {
		s.ended = append(s.ended, i)
		signal(s.C)
	}
}

// countIdleFetches moves the follower's times to the last request that found it idle. isrTracker.mu is held.
func (f *Follower) countIdleFetches() {
	if f.idle == nil {
		return
	}
	s := f.idle.set
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.heard
	if f.idle.over {
		at = f.idle.until
	}
	if at.After(f.LastFetch) {
		f.LastFetch, f.LastCaughtUp = at, at
	}
}
