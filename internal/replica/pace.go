package replica

import (
	"slices"
	"time"
)

// This file measures how quickly followers copy a leader's records. The controller compares them: see package fitness.

// A Pace is how quickly another broker copies this one's records. Each time is the longest of all their partitions.
type Pace struct {
	Follower int32
	// Lag is the age of the oldest record that it lacks. Wait counts only the partitions that have it in their ISR.
	Lag, Wait time.Duration
	// Fetch is the time from a record's append, or from its last fetch, to its next fetch.
	Fetch time.Duration
}

// A lagMeter belongs to one follower of one partition. It follows one offset at a time, so it can overstate the lag up to twofold.
type lagMeter struct {
	since time.Time // the follower has all records from before then; zero if it lacks none
	// mark was the log end offset at markedAt.
	mark     Offset
	markedAt time.Time

	fetchBegan   time.Time
	advancedAt   time.Time
	slowestFetch time.Duration // of those that have ended since the last check
}

// fallBehind is called whenever the follower lacks records below end.
func (m *lagMeter) fallBehind(end Offset) {
	if m.since.IsZero() {
		now := time.Now()
		m.mark, m.markedAt = end, now
		m.since, m.fetchBegan, m.advancedAt = now, now, now
	}
}

// noteEnd follows an append. A follower's lag is not known before its first fetch in this epoch.
func (t *isrTracker) noteEnd(end Offset) {
	for i := range t.followers {
		if f := &t.followers[i]; 0 <= f.LogEnd && f.LogEnd < end {
			f.lag.fallBehind(end)
		}
	}
}

// noteFetch is called before the follower's position is updated.
func (f *Follower) noteFetch(fetch FollowerFetch, end Offset) {
	m := &f.lag
	if !m.since.IsZero() && !fetch.Time.Before(m.fetchBegan) {
		m.slowestFetch = max(m.slowestFetch, fetch.Time.Sub(m.fetchBegan)-f.linger)
		m.fetchBegan = fetch.Time
	}
	if fetch.Offset > f.LogEnd && f.LogEnd >= 0 {
		m.advancedAt, m.slowestFetch = fetch.Time, max(m.slowestFetch, time.Millisecond)
	}
	switch {
	case fetch.Offset >= end:
		m.since = time.Time{}
	case m.since.IsZero():
		m.fallBehind(end)
	case fetch.Offset >= m.mark:
		m.since = m.markedAt
		m.mark, m.markedAt = end, fetch.Time
	}
}

// takePace returns the pace since the last call. Its Fetch is 0 if there was nothing to fetch.
func (f *Follower) takePace(now time.Time) Pace {
	m := &f.lag
	pace := Pace{Follower: f.ID, Fetch: m.slowestFetch}
	m.slowestFetch = 0
	if !m.since.IsZero() {
		pace.Lag = now.Sub(m.since) - f.linger
		pace.Fetch = max(pace.Fetch, now.Sub(m.fetchBegan)-f.linger)
	}
	if f.InSync {
		pace.Wait = pace.Lag
	}
	return pace
}

// addPaces adds those of a partition's in-sync followers. It also adds unfit ones, which must show that they keep up. A replica that is
// new, or that copies nothing, says nothing of its broker's speed.
func (p *Partition) addPaces(all map[int32]Pace, s *state, now time.Time) {
	img := p.m.image.Load()
	s.isr.mu.Lock()
	defer s.isr.mu.Unlock()
	for i := range s.isr.followers {
		f := &s.isr.followers[i]
		pace := f.takePace(now)
		onProbation := !f.InSync && img.IsUnfit(f.ID) && !slices.Contains(s.meta.Adding, f.ID) && now.Sub(f.lag.advancedAt) < p.m.o.LagMax
		if sum := all[f.ID]; pace.Fetch > 0 && (f.InSync || onProbation) {
			all[f.ID] = Pace{f.ID, max(sum.Lag, pace.Lag), max(sum.Wait, pace.Wait), max(sum.Fetch, pace.Fetch)}
		}
	}
}
