package quota

import (
	"slices"
	"time"
)

const (
	// turnTime is how long a large response is reserved for the connection that has waited longest.
	turnTime   = time.Second
	waitingMax = 1024
)

// A fetchDebt paces the fetch responses that are larger than one window's worth. The windows would admit too few of those, or
// none, so each is sent at once and paid for afterwards.
type fetchDebt struct {
	paidAt time.Time // no large response is sent before
	// Until then, small responses may use half of the quota, so that a consumer with a backlog does not starve the others.
	small     rate
	smallCost time.Duration // is added to the next debt
	// waiting has the connections whose large responses were refused, in order. Without turns, the nearest consumer would get them all.
	waiting []uint64
}

// fetch counts a response, or returns how long its consumer must wait.
func (s *sensor) fetch(w Windows, limit, bytes float64, conn uint64, now time.Time) time.Duration {
	debt := &s.debt
	switch {
	case bytes/limit > w.seconds(1):
		return s.fetchLarge(w, limit, bytes, conn, now)
	case !now.Before(debt.paidAt):
		return s.admit(w, limit, bytes, now)
	}
	wait := min(waitUntil(debt.paidAt, now), debt.small.admit(w, limit/2, bytes, now))
	if wait == 0 {
		debt.smallCost += time.Duration(bytes / limit * float64(time.Second))
	}
	return wait
}

func (s *sensor) fetchLarge(w Windows, limit, bytes float64, conn uint64, now time.Time) time.Duration {
	debt := &s.debt
	if !now.Before(debt.paidAt) {
		if wait := s.record(w, limit, 0, now); wait > 0 {
			debt.paidAt, debt.smallCost = now.Add(wait), max(0, debt.smallCost-wait)
		}
	}
	if !slices.Contains(debt.waiting, conn) && len(debt.waiting) < waitingMax {
		debt.waiting = append(debt.waiting, conn)
	}
	place, turn := slices.Index(debt.waiting, conn), debt.paidAt
	if place != 0 {
		turn = turn.Add(turnTime)
	}
	if now.Before(turn) {
		return waitUntil(turn, now)
	}
	debt.waiting = slices.Delete(debt.waiting, 0, max(place, 0)+1) // those before it have not come
	s.record(w, limit, bytes, now)
	unpaid := max(0, debt.smallCost-now.Sub(debt.paidAt))
	debt.paidAt, debt.smallCost = now.Add(unpaid+throttleTime(bytes/limit)), 0
	return 0
}

func waitUntil(end, now time.Time) time.Duration {
	return throttleTime(max(end.Sub(now), time.Millisecond).Seconds())
}
