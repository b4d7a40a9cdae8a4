package storage

import (
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// eventsMax bounds how many events a ring keeps.
const eventsMax = 10_000

// An EventRing keeps the latest events, so that an operator can find out why records were deleted.
type EventRing struct {
	mu    lock.Mutex // guards the fields below
	kept  []TimedEvent
	added uint64
}

// A TimedEvent is an event with its time.
type TimedEvent struct {
	At time.Time
	Event
}

// Add records an event, and drops the oldest one if the ring is full.
func (r *EventRing) Add(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := TimedEvent{time.Now(), e}
	if len(r.kept) < eventsMax {
		r.kept = append(r.kept, t)
	} else {
		r.kept[r.added%eventsMax] = t
	}
	r.added++
}

// Last returns up to n events that want accepts, newest first. A nil want accepts all.
func (r *EventRing) Last(n int, want func(*Event) bool) (found []TimedEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := uint64(1); i <= uint64(len(r.kept)) && len(found) < n; i++ {
		e := r.kept[(r.added-i)%eventsMax]
		if want == nil || want(&e.Event) {
			found = append(found, e)
		}
	}
	return found
}
