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

func (l *fetchLink) state() (silent, slow, storing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, waits := time.Now(), !l.dueAt.IsZero()
	return waits && now.After(l.dueAt), now.Sub(l.lateBytesAt) < responseGapMax, now.Sub(l.lateStoredAt) < responseGapMax
}

func (f *fetcher) noteBytes(count int) {
	f.m.fetchedBytes.Add(int64(count))
	f.link.noteBytes()
}

// FetchedBytes returns how much this broker has received as a follower.
func (m *Manager) FetchedBytes() int64 { return m.fetchedBytes.Load() }

// ReplicatedBytes returns how many bytes of records this broker has sent to its followers.
func (m *Manager) ReplicatedBytes() int64 { return m.replicatedBytes.Load() }

// addLinks adds what the fetchers know of their leaders.
func (m *Manager) addLinks(r *Replication) {
	m.fetchersMu.Lock()
	defer m.fetchersMu.Unlock()
	var queued []int32
	for key, f := range m.fetchers {
		addIf := func(applies bool, leaders *[]int32) {
			if applies && !slices.Contains(*leaders, key.leader) {
				*leaders = append(*leaders, key.leader)
			}
		}
		silent, slow, storing := f.link.state()
		addIf(silent, &r.SilentLeaders)
		addIf(slow, &r.SlowLeaders)
		addIf(storing, &r.Storing)
		addIf(f.awaitsMemory.Load(), &queued)
	}
	if len(r.SlowLeaders)+len(r.Storing) > 0 { // a fetcher that waits its turn moves while those before it do
		r.Storing = append(r.Storing, queued...)
	}
}
