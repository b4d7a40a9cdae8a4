package quota

import "time"

// A fetchDebt paces the fetch responses that are larger than one window's worth. The windows would admit too few of those, or
// none, so each is sent at once and paid for afterwards.
type fetchDebt struct {
	paidAt time.Time // no large response is sent before
	// Until then, small responses may use half of the quota, so that a consumer with a backlog does not starve the others.
	small     rate
	smallCost time.Duration // is added to the next debt
}

// fetch counts a response, or returns how long its consumer must wait.
func (s *sensor) fetch(w Windows, limit, bytes float64, now time.Time) time.Duration {
	large := bytes/limit > w.seconds(1)
	debt := &s.debt
	if now.Before(debt.paidAt) {
		wait := throttleTime(max(debt.paidAt.Sub(now), time.Millisecond).Seconds())
		if !large {
			wait = min(wait, debt.small.admit(w, limit/2, bytes, now))
		}
		if wait == 0 {
			debt.smallCost += time.Duration(bytes / limit * float64(time.Second))
		}
		return wait
	}
	if !large {
		return s.admit(w, limit, bytes, now)
	}
	if wait := s.record(w, limit, 0, now); wait > 0 {
		return wait
	}
	s.record(w, limit, bytes, now)
	unpaid := max(0, debt.smallCost-now.Sub(debt.paidAt))
	debt.paidAt, debt.smallCost = now.Add(unpaid+throttleTime(bytes/limit)), 0
	return 0
}
