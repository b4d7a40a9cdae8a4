package clients

import "time"

// periodLength is half of the longest time that a rate covers.
const periodLength = 30 * time.Second

// A period numbers the spans of periodLength since a table began.
type period int64

func periodAt(t time.Duration) period { return period(t / periodLength) }

// A meter has counts for the current period and the one before it. So a rate covers 30 to 60 seconds, and needs no timer.
type meter[T any] struct {
	period        period
	current, last T
}

// at returns the counts of a period. A request that has waited may name an earlier one, and counts for the current.
func (m *meter[T]) at(p period) *T {
	if p > m.period {
		var zero T
		if m.last = m.current; p > m.period+1 {
			m.last = zero
		}
		m.period, m.current = p, zero
	}
	return &m.current
}

// recent returns the counts of a period and of the one before it.
func (m meter[T]) recent(p period) (current, last T) {
	m.at(p)
	return m.current, m.last
}

// coveredSeconds is the time that the recent counts of a client cover. It is at least a second, so that one request is no high rate.
func coveredSeconds(firstSeen, now time.Duration) float64 {
	from := max(firstSeen, time.Duration(periodAt(now)-1)*periodLength)
	return max(now-from, time.Second).Seconds()
}
