package fitness

import (
	"maps"
	"slices"
	"sort"
	"time"
)

// measuredFor is how long measurements are kept. By then, a follower that does not catch up has left the ISR by default.
const measuredFor = 30 * time.Second

// A sample is a fetch time, and when it was last reported.
type sample struct{ fetch, at time.Duration }

// peaks are the samples of a link that no later one has reached, the oldest and so the slowest first.
type peaks []sample

func (p peaks) with(s sample) peaks {
	for len(p) > 0 && p[len(p)-1].fetch <= s.fetch {
		p = p[:len(p)-1]
	}
	return append(p.since(s.at-measuredFor), s)
}

func (p peaks) since(at time.Duration) peaks {
	for len(p) > 0 && p[0].at <= at {
		p = p[1:]
	}
	return p
}

// A pair is a leader and one of its followers.
type pair struct{ leader, follower int32 }

// measurements are the fetch times and the work of the last measuredFor.
type measurements struct {
	fetches map[pair]peaks
	work    map[int32][]Reading // the oldest first
}

// add takes the reports of one step.
func (m *measurements) add(brokers []Broker, now time.Duration) {
	work := map[int32][]Reading{}
	for _, b := range brokers {
		work[b.ID] = withReading(m.work[b.ID], b.Work)
		for follower, l := range b.current().Links {
			if p := (pair{b.ID, follower}); l.Fetch > 0 {
				m.fetches[p] = m.fetches[p].with(sample{l.Fetch, now})
			}
		}
	}
	m.work = work
	maps.DeleteFunc(m.fetches, func(_ pair, p peaks) bool { return len(p.since(now-measuredFor)) == 0 })
}

// withReading adds a reading, and drops those that are too old, or from before a restart.
func withReading(readings []Reading, r Reading) []Reading {
	if r.At == 0 {
		return readings
	}
	return append(slices.DeleteFunc(readings, func(old Reading) bool { return old.At >= r.At || r.At-old.At > measuredFor }), r)
}

// slowestFetch returns 0 if the follower has fetched nothing since then.
func (m *measurements) slowestFetch(leader, follower int32, since time.Duration) time.Duration {
	if p := m.fetches[pair{leader, follower}].since(since); len(p) > 0 {
		return p[0].fetch
	}
	return 0
}

// meanWork returns what a broker has done in a second, up to its last reading. That may be old, because a full link also delays pings.
// span is the time that the readings cover, or 0 if its work is not known.
func (m *measurements) meanWork(id int32, during time.Duration) (mean Work, span time.Duration) {
	readings := m.work[id]
	if len(readings) < 2 {
		return mean, 0
	}
	last := readings[len(readings)-1]
	after := sort.Search(len(readings)-1, func(i int) bool { return last.At-readings[i].At < during })
	first := readings[max(after-1, 0)]
	for resource := range mean {
		mean[resource] = int64(float64(last.Total[resource]-first.Total[resource]) / (last.At - first.At).Seconds())
	}
	return mean, last.At - first.At
}
