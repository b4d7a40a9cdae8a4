package fitness

import (
	"maps"
	"slices"
	"time"
)

// measuredFor is how long measurements are kept. By then, a follower that does not catch up has left the ISR by default.
const measuredFor = 30 * time.Second

// A series has the values that a broker has reported, the oldest first.
type series[T comparable] []sample[T]

type sample[T comparable] struct {
	value T
	until time.Duration // when it was last reported
}

// with adds the value of one step, and drops the expired ones.
func (s series[T]) with(value T, until time.Duration) series[T] {
	if last := len(s) - 1; last >= 0 && s[last].value == value {
		s[last].until = until
		return s
	}
	return append(s.since(until-measuredFor), sample[T]{value, until})
}

func (s series[T]) since(at time.Duration) series[T] {
	first := len(s)
	for first > 0 && s[first-1].until > at {
		first--
	}
	return s[first:]
}

// A pair is a leader and one of its followers.
type pair struct{ leader, follower int32 }

// measurements are the fetch times and the work of the last measuredFor.
type measurements struct {
	fetches map[pair]series[time.Duration]
	work    map[int32]series[Reading]
}

// add takes the reports of one step.
func (m *measurements) add(brokers []Broker, now time.Duration) {
	for _, b := range brokers {
		if readings := m.work[b.ID]; len(readings) > 0 && b.Work.At < readings[len(readings)-1].value.At { // it has restarted
			delete(m.work, b.ID)
		}
		if b.Work.At > 0 {
			m.work[b.ID] = m.work[b.ID].with(b.Work, now)
		}
		for _, f := range b.currentFollowers() {
			p := pair{b.ID, f.ID}
			m.fetches[p] = m.fetches[p].with(f.Fetch, now)
		}
	}
	expire(m.fetches, now)
	expire(m.work, now)
}

func expire[K, T comparable](all map[K]series[T], now time.Duration) {
	maps.DeleteFunc(all, func(_ K, s series[T]) bool { return now-s[len(s)-1].until > measuredFor })
}

func (m *measurements) slowestFetch(since time.Duration, pairs ...pair) (slowest time.Duration, found bool) {
	for _, p := range pairs {
		for _, s := range m.fetches[p].since(since) {
			slowest, found = max(slowest, s.value), true
		}
	}
	return slowest, found
}

// meanWork returns what a broker has done in a second, up to its last reading. That may be old, because a full link also delays pings.
// span is the time that the readings cover, or 0 if its work is not known.
func (m *measurements) meanWork(id int32, during time.Duration) (mean Work, span time.Duration) {
	readings := m.work[id]
	if len(readings) < 2 {
		return mean, 0
	}
	var first Reading
	last := readings[len(readings)-1].value
	for _, s := range slices.Backward(readings) {
		if first = s.value; last.At-first.At >= during {
			break
		}
	}
	for resource := range mean {
		mean[resource] = int64(float64(last.Total[resource]-first.Total[resource]) / (last.At - first.At).Seconds())
	}
	return mean, last.At - first.At
}
