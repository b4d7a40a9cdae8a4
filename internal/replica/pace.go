package replica

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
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

// pace has a Fetch of 0 if there was nothing to fetch.
func (f *Follower) pace(now time.Time) Pace {
	m := &f.lag
	pace := Pace{Follower: f.ID, Fetch: m.slowestFetch}
	if !m.since.IsZero() {
		pace.Lag = now.Sub(m.since) - f.linger
		pace.Fetch = max(pace.Fetch, now.Sub(m.fetchBegan)-f.linger)
	}
	if f.InSync {
		pace.Wait = pace.Lag
	}
	return pace
}

// laggardsMax bounds the replicas that each report looks at again.
const laggardsMax = 1024

// paces are what one check of all partitions has found. Reports read the lags anew, so that a short delay counts for as long as it lasts.
type paces struct {
	fetches  map[int32]time.Duration // the longest of each follower
	laggards []laggard
}

// A laggard is a replica that lacked records at the check.
type laggard struct {
	partition *Partition
	follower  int32
	lag       time.Duration
}

func (ps *paces) add(p *Partition, s *state, now time.Time) {
	s.isr.mu.Lock()
	defer s.isr.mu.Unlock()
	for i := range s.isr.followers {
		f := &s.isr.followers[i]
		pace := f.pace(now)
		f.lag.slowestFetch = 0
		if !f.InSync && !p.onProbation(s, f, now) {
			continue
		}
		if pace.Fetch > 0 {
			ps.fetches[f.ID] = max(ps.fetches[f.ID], pace.Fetch)
		}
		if !f.lag.since.IsZero() {
			ps.laggards = append(ps.laggards, laggard{p, f.ID, pace.Lag})
		}
	}
}

// onProbation reports whether a replica outside the ISR shows if its unfit broker keeps up. One that is new, that holds back for a
// throttle, or that copies nothing, does not.
func (p *Partition) onProbation(s *state, f *Follower, now time.Time) bool {
	img := p.m.image.Load()
	throttled, _ := img.Config(metadata.TopicResource, p.tp.Topic, "follower.replication.throttled.replicas")
	return img.IsUnfit(f.ID) && throttled == "" && !slices.Contains(s.meta.Adding, f.ID) && now.Sub(f.lag.advancedAt) < p.m.o.LagMax
}

// finish ends the check.
func (ps *paces) finish() {
	slices.SortFunc(ps.laggards, func(a, b laggard) int { return cmp.Compare(b.lag, a.lag) })
	ps.laggards = ps.laggards[:min(len(ps.laggards), laggardsMax)]
}

// current returns the longest lag first.
func (ps *paces) current() []Pace {
	all, now := map[int32]Pace{}, time.Now()
	for id, fetch := range ps.fetches {
		all[id] = Pace{Follower: id, Fetch: fetch}
	}
	for _, l := range ps.laggards {
		if pace, sum := l.pace(now), all[l.follower]; pace.Fetch > 0 {
			all[l.follower] = Pace{l.follower, max(sum.Lag, pace.Lag), max(sum.Wait, pace.Wait), max(sum.Fetch, pace.Fetch)}
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b Pace) int { return cmp.Compare(b.Lag, a.Lag) })
}

func (l laggard) pace(now time.Time) Pace {
	t := l.partition.state.Load().isr
	if t == nil {
		return Pace{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.follower(l.follower); f != nil {
		return f.pace(now)
	}
	return Pace{}
}
