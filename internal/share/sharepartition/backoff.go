package sharepartition

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
)

// backoff is the wait after some failed deliveries. The largest back-off never shortens the first.
func (c Config) backoff(deliveries int16) time.Duration {
	wait := c.Backoff
	for ; deliveries > 1 && wait < c.BackoffMax; deliveries-- {
		wait = min(2*wait, c.BackoffMax)
	}
	return wait
}

func (r *run) backsOff() bool { return !r.failedAt.IsZero() }

// backoffEnd follows the present config, so that an operator can shorten a wait that has begun.
func (p *Partition) backoffEnd(r *run) time.Time {
	return r.failedAt.Add(p.Config.backoff(r.DeliveryCount))
}

// beginBackoff makes a run wait if it has been delivered, and can be delivered again. keeps I7
func (p *Partition) beginBackoff(r *run, failedAt time.Time) {
	if r.state == share.Available && r.DeliveryCount > 0 && p.Config.Backoff > 0 {
		r.failedAt = failedAt
	}
}

// ResumeBackoffs follows New. The time of a failure is not stored, so the caller gives the latest that is possible.
func (p *Partition) ResumeBackoffs(failedAt, now time.Time) {
	for i := range p.runs {
		p.beginBackoff(&p.runs[i], failedAt)
	}
	p.endBackoffs(now)
}

func (p *Partition) endBackoffs(now time.Time) {
	for i := range p.runs {
		if r := &p.runs[i]; r.backsOff() && !p.backoffEnd(r).After(now) {
			r.failedAt = time.Time{}
		}
	}
}

// Backoffs returns the number of records that wait for their next delivery, and when the first wait ends.
func (p *Partition) Backoffs() (count int64, end time.Time) {
	for i := range p.runs {
		if r := &p.runs[i]; r.backsOff() {
			if count == 0 || p.backoffEnd(r).Before(end) {
				end = p.backoffEnd(r)
			}
			count += r.Len()
		}
	}
	return count, end
}

// HasDeliveries reports whether any record in flight has been delivered.
func (p *Partition) HasDeliveries() bool {
	return slices.ContainsFunc(p.runs, func(r run) bool { return r.DeliveryCount > 0 })
}
