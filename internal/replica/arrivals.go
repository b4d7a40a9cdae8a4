package replica

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// arrivalStep is the precision of the newest arrival times. Older ones are coarser.
	arrivalStep = time.Second
	// arrivalSpansMax bounds the memory of one partition.
	arrivalSpansMax = 32
)

// arrivals knows roughly when a leader appended each offset, by the monotonic clock. It is safe for concurrent use.
type arrivals struct {
	began   time.Time    // when the leadership began; the other times are relative to it
	nextDue atomic.Int64 // appends before that time belong to the last span

	mu    lock.Mutex
	spans []arrivalSpan // ascending
}

// An arrivalSpan says that the offsets from first up to the next span arrived between two times.
type arrivalSpan struct {
	first    Offset
	from, to time.Duration
}

// note is called before an append, with the log end offset.
func (a *arrivals) note(end Offset) {
	now := time.Since(a.began)
	if now < time.Duration(a.nextDue.Load()) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if now < time.Duration(a.nextDue.Load()) {
		return
	}
	if last := len(a.spans) - 1; last >= 0 && a.spans[last].first >= end { // its appends have failed
		a.spans = a.spans[:last]
	}
	if len(a.spans) == arrivalSpansMax {
		a.joinClosest(now)
	}
	a.spans = append(a.spans, arrivalSpan{end, now, now + arrivalStep})
	a.nextDue.Store(int64(now + arrivalStep))
}

// joinClosest joins the two neighbours that are closest for their age, so that the error stays a small share of the age.
func (a *arrivals) joinClosest(now time.Duration) {
	best, smallest := 0, math.Inf(1)
	for i, next := range a.spans[1:] {
		from := a.spans[i].from
		if share := float64(next.to-from) / float64(now-from); share < smallest {
			best, smallest = i, share
		}
	}
	a.spans[best].to = a.spans[best+1].to
	a.spans = slices.Delete(a.spans, best+1, best+2)
}

func (a *arrivals) storedFor(offset Offset) (least, most time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Since(a.began)
	for _, s := range slices.Backward(a.spans) {
		if s.first <= offset {
			return max(now-s.to, 0), now - s.from
		}
	}
	return now, math.MaxInt64
}

// StoredFor bounds how long the record at an offset has been in the log, whatever its timestamp says. Only the leader knows. Of a record
// from before its leadership, it knows only that it is older.
func (p *Partition) StoredFor(offset Offset) (least, most time.Duration) {
	if s := p.state.Load(); s.leading && !s.restoring && !s.mirror.IsCopy() {
		return s.arrivals.storedFor(offset)
	}
	return 0, math.MaxInt64
}

// LedFor returns how long this broker has led the partition in its present epoch, or 0 if it does not.
func (p *Partition) LedFor() time.Duration {
	if s := p.state.Load(); s.leading {
		return time.Since(s.arrivals.began)
	}
	return 0
}
