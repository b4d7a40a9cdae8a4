package sharepartition

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
)

// Expire releases the records whose locks have run out, and returns their number. It also ends the back-offs that are over.
func (p *Partition) Expire(now time.Time) int64 {
	p.endBackoffs(now)
	return p.release(now, func(r *run) bool { return !r.deadline.After(now) })
}

// ReleaseMember releases all records that a member holds.
func (p *Partition) ReleaseMember(now time.Time, member string) {
	p.release(now, func(r *run) bool { return r.member == member })
}

func (p *Partition) release(now time.Time, chosen func(*run) bool) (released int64) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == share.Acquired && chosen(r) {
			released += r.Len()
			p.settle(r, share.Available)
			p.beginBackoff(r, now)
		}
	}
	p.compact()
	return released
}

// Locks returns the number of acquired records, and when the first of their locks expires.
func (p *Partition) Locks() (count int64, expiry time.Time) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == share.Acquired {
			if count == 0 || r.deadline.Before(expiry) {
				expiry = r.deadline
			}
			count += r.Len()
		}
	}
	return count, expiry
}

// Holds reports whether a member has any record acquired.
func (p *Partition) Holds(member string) bool {
	return slices.ContainsFunc(p.runs, func(r run) bool { return r.state == share.Acquired && r.member == member })
}
