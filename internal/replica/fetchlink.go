package replica

import (
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// responseDueAfter is how long after a fetch's own wait its response must have begun, and responseGapMax how long it may then pause.
	responseDueAfter = 100 * time.Millisecond
	responseGapMax   = 600 * time.Millisecond
)

// A FetchState says why the fetches from a leader are late. If several states apply, the highest one counts.
type FetchState int8

const (
	FetchPrompt    FetchState = iota
	FetchSilent               // the leader does not answer
	FetchStoring              // this broker has just stored a part of a long response
	FetchReceiving            // a response is arriving slowly
)

// A fetchLink is what a fetcher knows of the link to its leader. The link checks alone do not tell a dead link from a full one: they pass
// a link that drops large packets, and can be lost on one that works. It is safe for concurrent use.
type fetchLink struct {
	mu lock.Mutex
	// dueAt is when bytes must have arrived. It is zero unless the fetcher waits for the leader, and it outlasts a failed request.
	dueAt  time.Time
	lateAt time.Time // when the current response should have begun
	// After lateAt, bytes have last arrived at lateBytesAt, and have last been stored at lateStoredAt.
	lateBytesAt, lateStoredAt time.Time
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

// noteStored follows the append or the fsync of one partition.
func (l *fetchLink) noteStored() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.After(l.lateAt) {
		l.lateStoredAt = now
	}
}

// rest is called when the fetcher waits for something else than the leader.
func (l *fetchLink) rest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dueAt = time.Time{}
}

func (l *fetchLink) state() FetchState {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch now := time.Now(); {
	case now.Sub(l.lateBytesAt) < responseGapMax:
		return FetchReceiving
	case now.Sub(l.lateStoredAt) < responseGapMax:
		return FetchStoring
	case !l.dueAt.IsZero() && now.After(l.dueAt):
		return FetchSilent
	}
	return FetchPrompt
}

func (f *fetcher) noteBytes(count int) {
	f.m.fetchedBytes.Add(int64(count))
	f.polls.Store(false)
	f.link.noteBytes()
}

// FetchedBytes returns how much this broker has received as a follower.
func (m *Manager) FetchedBytes() int64 { return m.fetchedBytes.Load() }

// ReplicatedBytes returns how many bytes of records this broker has sent to its followers.
func (m *Manager) ReplicatedBytes() int64 { return m.replicatedBytes.Load() }

// fetchStates returns the leaders from which fetches are not prompt.
func (m *Manager) fetchStates() map[int32]FetchState {
	m.fetchersMu.Lock()
	defer m.fetchersMu.Unlock()
	states, copying := map[int32]FetchState{}, false
	for key, f := range m.fetchers {
		if state := f.link.state(); state > states[key.leader] {
			states[key.leader] = state
			copying = copying || state >= FetchStoring
		}
	}
	for key, f := range m.fetchers {
		if copying && f.awaitsMemory.Load() { // a fetcher that waits its turn moves while those before it do
			states[key.leader] = max(states[key.leader], FetchStoring)
		}
	}
	return states
}
