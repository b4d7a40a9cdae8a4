package replica

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// responseDueAfter is how long after a fetch's own wait its response must have begun, and responseGapMax how long it may then pause.
	responseDueAfter = 100 * time.Millisecond
	responseGapMax   = 600 * time.Millisecond
)

// A fetchLink is what a fetcher knows of the link to its leader. The link checks alone do not tell a dead link from a full one: they pass
// a link that drops large packets, and can be lost on one that works. It is safe for concurrent use.
type fetchLink struct {
	mu lock.Mutex
	// dueAt is when bytes must have arrived. It is zero unless the fetcher waits for the leader, and it outlasts a failed request.
	dueAt       time.Time
	lateAt      time.Time // when the current response should have begun
	lateBytesAt time.Time
}

// expect is called before a request that the leader may hold for wait.
func (l *fetchLink) expect(wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lateAt = time.Now().Add(max(wait+responseDueAfter, responseGapMax))
	if l.dueAt.IsZero() {
		l.dueAt = l.lateAt
	}
}

func (l *fetchLink) noteBytes() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.dueAt = now.Add(responseGapMax); now.After(l.lateAt) {
		l.lateBytesAt = now
	}
}

// rest is called when the fetcher waits for something else than the leader.
func (l *fetchLink) rest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dueAt = time.Time{}
}

func (l *fetchLink) state() (silent, slow bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.dueAt.IsZero() && time.Now().After(l.dueAt), time.Since(l.lateBytesAt) < responseGapMax
}

func (f *fetcher) noteBytes(count int) {
	f.m.fetchedBytes.Add(int64(count))
	f.link.noteBytes()
}

// FetchedBytes returns how much this broker has received as a follower.
func (m *Manager) FetchedBytes() int64 { return m.fetchedBytes.Load() }

// leaderLinks returns the leaders that do not answer a fetch, and those whose response is arriving slowly.
func (m *Manager) leaderLinks() (silent, slow []int32) {
	m.fetchersMu.Lock()
	defer m.fetchersMu.Unlock()
	for key, f := range m.fetchers {
		isSilent, isSlow := f.link.state()
		if isSilent && !slices.Contains(silent, key.leader) {
			silent = append(silent, key.leader)
		}
		if isSlow && !slices.Contains(slow, key.leader) {
			slow = append(slow, key.leader)
		}
	}
	return silent, slow
}
