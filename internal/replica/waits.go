package replica

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// This file says whom records wait for, and which fetches make progress. The controller decides what follows from that.

// fetchOverdue is how long a follower that lacks records may go without a fetch. It is longer than isrCheckInterval, so that
// a check notices every fetch.
const fetchOverdue = 600 * time.Millisecond

// stallHarms is how long records must stand still for that to be reported. It spans four checks.
const stallHarms = 1400 * time.Millisecond

// A Stall is a partition whose high watermark stands still, because in-sync followers lack its records.
type Stall struct {
	Partition TopicPartition
	Since     time.Time
	Awaited   []int32

	highWatermark Offset
}

// A progress is what one check of all partitions has found. It is immutable once that has ended.
type progress struct {
	at      time.Time
	stalls  map[*Partition]Stall
	appends map[*Partition]blockedAppend
	// awaited are the brokers that records wait for, which can include this one.
	awaited []int32
	// overdue are the followers that lack records, and have stopped fetching in this leader epoch. One that goes on fetching is only
	// busy, however far behind it is.
	overdue []int32
}

// A blockedAppend is a log whose end has not moved since a check found an append in progress.
type blockedAppend struct {
	end   Offset
	since time.Time
}

func (pr *progress) await(ids ...int32) {
	for _, id := range ids {
		if !slices.Contains(pr.awaited, id) {
			pr.awaited = append(pr.awaited, id)
		}
	}
}

// awaitsFsync reports whether the leader of a replicated partition has records that it may not acknowledge yet.
func (s *state) awaitsFsync() bool {
	return s.isr != nil && s.healthy() && s.log.Durable() && s.log.SafeEnd() < s.log.EndOffset()
}

// addOwnDisk notes whether a leader's records wait for its own disk.
func (pr *progress) addOwnDisk(p *Partition, s *state, before *progress, now time.Time) {
	blocked := blockedAppend{s.log.EndOffset(), now}
	if p.appending.Load() > 0 {
		if earlier, known := before.appends[p]; known && earlier.end == blocked.end {
			blocked = earlier
		}
		pr.appends[p] = blocked
	}
	if s.awaitsFsync() || now.Sub(blocked.since) >= stallHarms {
		pr.await(p.nodeID)
	}
}

// add looks at a partition. before is the result of the last check.
func (pr *progress) add(p *Partition, before *progress, now time.Time) {
	s, stall := p.state.Load(), Stall{Partition: p.tp, Since: now, highWatermark: p.HighWatermark()}
	if s.isr == nil {
		return
	}
	pr.addOwnDisk(p, s, before, now)
	if stall.highWatermark >= s.log.EndOffset() {
		return
	}
	for _, f := range p.Followers() {
		if !f.InSync || f.LogEnd >= s.log.EndOffset() {
			continue
		}
		if f.LogEnd <= stall.highWatermark {
			stall.Awaited = append(stall.Awaited, f.ID)
		}
		if f.LogEnd >= 0 && now.Sub(f.LastFetch) >= f.linger+fetchOverdue && !slices.Contains(pr.overdue, f.ID) {
			pr.overdue = append(pr.overdue, f.ID)
		}
	}
	if earlier, known := before.stalls[p]; known && earlier.highWatermark == stall.highWatermark {
		stall.Since = earlier.Since
	}
	if len(stall.Awaited) > 0 {
		pr.stalls[p] = stall
	}
	if now.Sub(stall.Since) >= stallHarms {
		pr.await(stall.Awaited...)
	}
}

// transfers has, for each leader, when a long fetch last made progress. The leader cannot see that, because a response leaves it long
// before it has arrived.
type transfers struct {
	mu      lock.Mutex
	movedAt map[int32]time.Time
	queued  []int32 // the leader of each fetcher that waits for the memory of its response
}

// noteProgress is called when a part of a response has arrived, or has been appended or fsynced. Short rounds do not count, so that
// a fetcher that works does not hide one that is stuck.
func (f *fetcher) noteProgress() {
	if time.Since(f.roundBegan) < fetchOverdue {
		return
	}
	t := &f.m.transfers
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.movedAt == nil {
		t.movedAt = map[int32]time.Time{}
	}
	t.movedAt[f.key.leader] = time.Now()
}

func (t *transfers) moving() (leaders []int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.movedAt, func(_ int32, at time.Time) bool { return time.Since(at) >= fetchOverdue })
	leaders = slices.Collect(maps.Keys(t.movedAt))
	if len(leaders) > 0 { // a fetcher that waits its turn moves while those before it do
		leaders = append(leaders, t.queued...)
	}
	slices.Sort(leaders)
	return slices.Compact(leaders)
}

func (t *transfers) enqueue(leader int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queued = append(t.queued, leader)
}

func (t *transfers) dequeue(leader int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.Index(t.queued, leader)
	t.queued = slices.Delete(t.queued, at, at+1)
}

// Replication returns the followers that have stopped fetching, the brokers that records wait for, and the leaders from which a long
// response is arriving. It never waits for a disk.
func (m *Manager) Replication() (overdue, awaited, receiving []int32) {
	pr := m.progress.Load()
	age := time.Since(pr.at)
	if age < 2*isrCheckInterval {
		overdue, awaited = pr.overdue, pr.awaited
	}
	checkBlocked := !pr.at.IsZero() && age >= isrCheckInterval+stallHarms // by a partition's lock, which its appends need too
	if checkBlocked || m.fsyncWaits.Load() > 0 {
		awaited = append([]int32{m.o.NodeID}, awaited...)
	}
	return overdue, awaited, m.transfers.moving()
}

// LongestStall returns the oldest Stall of the partitions that this broker leads. It never waits for a disk.
func (m *Manager) LongestStall() (longest Stall, found bool) {
	for p, stall := range m.progress.Load().stalls {
		lasts := p.state.Load().leading && !p.MayBeReplaced() && p.HighWatermark() == stall.highWatermark
		order := cmp.Or(stall.Since.Compare(longest.Since), cmp.Compare(stall.Partition.String(), longest.Partition.String()))
		if lasts && (!found || order < 0) {
			longest, found = stall, true
		}
	}
	return longest, found
}

// Replaced reports whether this broker still has the partition's leadership in its own metadata, but has heard that it is fenced or unfit.
// It takes no lock, so it answers while a disk hangs. Such a leader MayBeReplaced.
func (p *Partition) Replaced() bool { return p.replaced(p.state.Load()) }

func (p *Partition) replaced(s *state) bool {
	return s.isr != nil && p.m.o.Outdated() && s.isr.size.Load() > 1
}

// WakeReplaced ends the waits in the partitions that are Replaced, and reports whether there are any.
func (m *Manager) WakeReplaced() (found bool) {
	for _, p := range m.known() {
		if p.Replaced() {
			p.waiters.wake()
			p.writers.wake()
			found = true
		}
	}
	return found
}
