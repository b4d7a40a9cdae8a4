package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

const (
	// isrCheckInterval is how often leaders look for followers that lag.
	isrCheckInterval = 500 * time.Millisecond
	// checkAllInterval is how often leaders and followers also look at the partitions that have announced no change.
	checkAllInterval = 10 * time.Second
	// joinWindow is how long the high watermark waits for a follower outside the ISR that has caught up.
	// Under constant load the follower would otherwise never be at the high watermark when it fetches.
	joinWindow = time.Second
)

// An isrTracker is what a leader knows of its followers in one leader epoch.
type isrTracker struct {
	size       atomic.Int32              // len(members)
	demoted    bool                      // the last result of cutOff; belongs to checkISR
	handoverAt atomic.Pointer[time.Time] // of the last BeginHandover

	mu             lock.Mutex // guards the fields below
	members        []int32    // the ISR that the controller has committed; replaced, never changed
	partitionEpoch int32
	shrunkIn       int32      // the partition epoch in which a member last left
	pending        *isrChange // the change that the controller has been asked for
	holdUntil      time.Time  // no change is proposed before this time
	followers      []Follower
	appended       Offset // how far the leader itself acknowledges
}

// A Follower is the progress of another replica, as its leader sees it.
type Follower struct {
	ID               int32
	InSync           bool
	LogStart, LogEnd Offset // -1 before its first fetch in this epoch
	LastFetch        time.Time
	LastCaughtUp     time.Time

	brokerEpoch int64
	lag         lagMeter
	leaderEnd   Offset        // the leader's log end offset at LastFetch
	linger      time.Duration // of the fetch at LastFetch
	joining     bool          // outside the ISR, eligible, and caught up within joinWindow
	idle        *Idle         // if not nil, the two times are current only after countIdleFetches
}

// update takes the replicas and the ISR from the metadata.
func (t *isrTracker) update(self int32, meta *metadata.Partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.followers = slices.DeleteFunc(t.followers, func(f Follower) bool { return !slices.Contains(meta.Replicas, f.ID) })
	for _, id := range meta.Replicas {
		if id == self || t.follower(id) != nil {
			continue
		}
		f := Follower{ID: id, LogStart: -1, LogEnd: -1, brokerEpoch: -1, leaderEnd: t.appended}
		if slices.Contains(meta.ISR, id) {
			f.LastFetch, f.LastCaughtUp = time.Now(), time.Now()
		}
		t.followers = append(t.followers, f)
	}
	if meta.ISREpoch() > t.partitionEpoch {
		t.commit(meta.ISR, meta.PartitionEpoch)
	}
}

// commit takes an ISR from the controller. A pending change names an older partition epoch, so the
// controller can no longer accept it.
func (t *isrTracker) commit(members []int32, partitionEpoch int32) {
	if slices.ContainsFunc(t.members, func(id int32) bool { return !slices.Contains(members, id) }) {
		t.shrunkIn = partitionEpoch
	}
	t.members = members
	t.partitionEpoch = partitionEpoch
	t.pending = nil
	t.size.Store(int32(len(members)))
	for i := range t.followers {
		f := &t.followers[i]
		f.InSync, f.joining = slices.Contains(members, f.ID), false
	}
}

func (t *isrTracker) follower(id int32) *Follower {
	for i := range t.followers {
		if t.followers[i].ID == id {
			return &t.followers[i]
		}
	}
	return nil
}

func (t *isrTracker) hasSilentMember(since time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.countIdleFetches()
	return slices.ContainsFunc(t.followers, func(f Follower) bool { return f.InSync && f.LastFetch.Before(since) })
}

func (t *isrTracker) countIdleFetches() {
	for i := range t.followers {
		t.followers[i].countIdleFetches()
	}
}

// advanceLocked moves the high watermark. Partition.mu and s.isr.mu are held. keeps I7
func (p *Partition) advanceLocked(s *state) {
	t := s.isr
	if len(t.members) < s.requiredISR() {
		return
	}
	// The answer to AlterPartition can overtake the metadata, in which min.insync.replicas may have risen before the ISR shrank.
	if t.shrunkIn > s.meta.PartitionEpoch {
		return
	}
	hw := t.appended
	for i := range t.followers {
		f := &t.followers[i]
		beingAdded := t.pending != nil && t.pending.adding == f.ID
		if f.InSync || f.joining || beingAdded {
			hw = min(hw, f.LogEnd)
		}
	}
	if p.raiseHighWatermark(hw) {
		p.waiters.wake()
		p.writers.wake() // see handingOver
	}
}

// Followers describes the other replicas. It is empty unless this broker leads.
func (p *Partition) Followers() []Follower {
	t := p.state.Load().isr
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.countIdleFetches()
	return slices.Clone(t.followers)
}

// A FollowerFetch is what a follower's fetch request says about one partition.
type FollowerFetch struct {
	BrokerID    int32
	BrokerEpoch int64 // -1: not given
	// LeaderEpoch is the epoch in which the caller checked that the follower's log has not diverged.
	LeaderEpoch      Epoch
	Offset, LogStart Offset
	Time             time.Time
	// Linger is how long the leader may hold the fetch although it has records, because replica.fetch.min.bytes asks for more.
	Linger time.Duration
}

// RecordFetch notes a follower's progress, moves the high watermark, and proposes the follower for the
// ISR when it has caught up.
func (p *Partition) RecordFetch(fetch FollowerFetch) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	s := p.state.Load()
	if err := p.check(s, fetch.LeaderEpoch); err != nil {
		return err
	}
	t := s.isr
	if t == nil {
		return p.notLeader(s)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.follower(fetch.BrokerID)
	staleBrokerEpoch := f != nil && fetch.BrokerEpoch >= 0 && fetch.BrokerEpoch < f.brokerEpoch
	if f == nil || staleBrokerEpoch {
		return p.notLeader(s)
	}
	f.countIdleFetches()
	if f.idle != nil {
		f.idle.end(true) // it has ended already, unless this is a late request of an earlier session
		f.idle = nil
	}
	end := s.log.EndOffset()
	switch {
	case fetch.Offset >= end:
		f.LastCaughtUp = fetch.Time
	case fetch.Offset >= f.leaderEnd && f.LastFetch.After(f.LastCaughtUp):
		f.LastCaughtUp = f.LastFetch
	}
	if f.LogStart != fetch.LogStart || f.LogEnd > fetch.Offset { // a follower that fell back must be checked again: see checkPartitions
		defer p.waiters.wake()
	}
	// Below min.insync.replicas the high watermark stands still, so a follower that copies nothing stays level with it.
	stuck := fetch.Offset == f.LogEnd && fetch.Time.Sub(f.LastCaughtUp) > p.m.o.LagMax
	f.noteFetch(fetch, end)
	f.LogEnd = fetch.Offset
	f.LogStart = fetch.LogStart
	f.brokerEpoch = fetch.BrokerEpoch
	f.LastFetch, f.leaderEnd, f.linger = fetch.Time, end, fetch.Linger
	if !f.InSync {
		eligible := p.eligible(s, f)
		f.joining = eligible && fetch.Time.Sub(f.LastCaughtUp) < joinWindow
		caughtUp := f.LogEnd >= max(p.HighWatermark(), s.epochStart) && !stuck
		knowsStart := f.LogStart >= 0
		if eligible && caughtUp && knowsStart && t.mayPropose(fetch.Time) {
			f.LastCaughtUp = fetch.Time
			p.propose(s, append(slices.Clone(t.members), f.ID), f.ID)
		}
	}
	p.advanceLocked(s)
	return nil
}

// eligible reports whether the controller would take a follower into the ISR (KIP-841, KIP-903), and leave it there.
func (p *Partition) eligible(s *state, f *Follower) bool {
	img := p.m.image.Load()
	if verdict, unfit := img.Unfit(f.ID); unfit && !p.m.o.KeepsLag && !s.needsUnfit(img, verdict) {
		return false
	}
	b := img.Broker(f.ID)
	return b.Active() && (f.brokerEpoch < 0 || f.brokerEpoch == b.Epoch) && b.HasOnline(s.meta.Directory(f.ID))
}

// needsUnfit reports whether the ISR is too small without an unfit follower. If that works for this leader, it can replace
// the members that do not.
func (s *state) needsUnfit(img *metadata.Image, follower metadata.Unfitness) bool {
	leader, others := s.meta.Leader, len(s.isr.members)
	for _, id := range s.isr.members {
		if member, _ := img.Unfit(id); id != leader && member.HoldsUp(leader) && !follower.HoldsUp(leader) {
			others--
		}
	}
	return others < follower.OthersNeeded(leader, s.requiredISR())
}

func (t *isrTracker) mayPropose(now time.Time) bool {
	return t.pending == nil && !now.Before(t.holdUntil)
}

// checkISR proposes to remove followers that have not caught up within replica.lag.time.max.ms. It reports whether all
// followers are in the ISR and at the log end offset.
func (p *Partition) checkISR(now time.Time) (settled bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	s := p.state.Load()
	t := s.isr
	if t == nil || !s.healthy() {
		return false
	}
	wasDemoted := t.demoted
	if t.demoted = p.cutOff(s); t.demoted && !wasDemoted {
		guard.SelfDemotion.WarnSometimes(p.m.o.Log, "refusing requests for a partition, because another broker may lead it by now",
			"partition", p.tp.String())
	}
	if t.demoted || p.replaced(s) {
		p.waiters.wake()
	}
	p.writers.wake() // a handover may have been called off
	t.mu.Lock()
	defer t.mu.Unlock()
	var lagging []int32
	settled = t.pending == nil
	for i := range t.followers {
		f := &t.followers[i]
		behind := f.LogEnd != s.log.EndOffset()
		settled = settled && f.InSync && !behind
		if !behind && !f.joining {
			continue
		}
		f.countIdleFetches()
		lag := now.Sub(f.LastCaughtUp)
		f.joining = f.joining && lag < joinWindow
		if f.InSync && behind && lag > p.m.o.LagMax {
			lagging = append(lagging, f.ID)
		}
	}
	if len(lagging) > 0 && t.mayPropose(now) {
		guard.ISRShrink.Warn(p.m.o.Log, "shrinking the ISR: followers have not caught up within replica.lag.time.max.ms",
			"partition", p.tp.String(), "isr", t.members, "lagging", lagging)
		p.propose(s, slices.DeleteFunc(slices.Clone(t.members), func(id int32) bool { return slices.Contains(lagging, id) }), -1)
	}
	p.advanceLocked(s)
	return settled
}

func (m *Manager) runISRChecks() {
	tick := time.NewTicker(isrCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-tick.C:
		}
		m.checkPartitions(time.Now())
	}
}

// checkPartitions shrinks ISRs, and notices replicas whose directory has to be reported. A partition is settled if time alone
// cannot give it such work. It is then skipped until it changes.
func (m *Manager) checkPartitions(now time.Time) {
	all := m.o.Isolated() || now.Sub(m.checkedAll) >= checkAllInterval
	if all {
		m.checkedAll = now
	}
	found := &progress{stalls: map[*Partition]Stall{}, appends: map[*Partition]blockedAppend{}}
	found.paces.fetches = map[int32]time.Duration{}
	for _, p := range m.known() {
		changes := p.changes()
		if changes == p.settled && !all && p.appending.Load() == 0 {
			continue
		}
		found.add(p, m.progress.Load(), now)
		p.retry() // without a leader, no client or fetcher triggers the retry
		s := p.state.Load()
		if all && !s.underReplicatedAt.IsZero() {
			p.reviewTombstoneHold(now)
		}
		settled := (s.isr == nil || p.checkISR(now)) && s.healthy() && s.completeness == complete && !p.refusedLately(now)
		settled = p.retryFsyncMark() && settled && p.whole(s) && !s.awaitsFsync()
		dir := s.meta.Directory(p.nodeID)
		misreported := (dir == kmeta.LostDirectory) != p.unusable(s, now) || dir == kmeta.UnassignedDirectory
		if misreported || s.duties.directory == reportRealAfterSurvey {
			signal(m.directoriesDue)
			settled = false
		}
		p.settled = changes
		if !settled {
			p.settled-- // Changes only rises, so it cannot match
		}
	}
	if m.slowAppends.check(m.o.Logs.DataSpeed() != vfs.Quick) {
		found.await(m.o.NodeID)
	}
	found.paces.finish()
	found.at = time.Now()
	m.progress.Store(found)
}
