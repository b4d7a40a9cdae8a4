package faults

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// unreportedMax bounds the removed faults that wait for Unhit.
const unreportedMax = 10_000

// A Set of faults can change while nodes run. The zero value is empty. It is safe for concurrent use.
type Set struct {
	shares shareSessions

	mu         sync.Mutex // guards the fields below
	log        *slog.Logger
	lastID     int
	active     []*Injection // oldest first
	unreported []*Injection // those that have not been hit, and that Unhit has not returned
	resets     int          // the calls of Reset
	// sleepers end the delays in progress. No channel outlives its request, because a set may serve several synctest bubbles.
	sleepers map[chan struct{}]bool
}

// An Injection is a fault that was added to a set.
type Injection struct {
	ID    int // counts from 1 within the set
	Fault Fault

	set  *Set
	hits atomic.Int64
}

// LogTo makes the set log each fault when it is injected, first hit and removed. With nil, it stops that.
func (s *Set) LogTo(log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = log
	for _, i := range s.active {
		s.note("injected a fault", i)
	}
}

// note logs an event of a fault. mu is held.
func (s *Set) note(event string, i *Injection) {
	if s.log != nil {
		s.log.Info(event, "id", i.ID, "fault", i.Fault.String(), "hits", i.Hits())
	}
}

// Inject adds a fault for requests that arrive from now on.
func (s *Set) Inject(fault Fault) *Injection {
	if fault.Partition != nil { // the caller may reuse its variable
		fault.Partition = new(*fault.Partition)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastID++
	i := &Injection{ID: s.lastID, Fault: fault, set: s}
	s.active = append(s.active, i)
	if len(s.unreported) < unreportedMax {
		s.unreported = append(s.unreported, i)
	}
	s.note("injected a fault", i)
	return i
}

// LastID returns the id of the newest fault, or 0.
func (s *Set) LastID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastID
}

// hit counts a request. mu is held.
func (s *Set) hit(i *Injection) {
	hits := i.hits.Add(1)
	if hits == 1 {
		s.unreported = without(s.unreported, i)
		s.note("a fault hit its first request", i)
	}
	if hits == int64(i.Fault.Times) {
		s.active = without(s.active, i)
	}
}

func without(all []*Injection, i *Injection) []*Injection {
	return slices.DeleteFunc(all, func(other *Injection) bool { return other == i })
}

// Unhit returns a warning for each fault with an id above afterID that has hit no request, also if it was removed.
// It reports each fault once.
func (s *Set) Unhit(afterID int) (warnings []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var older []*Injection
	for _, i := range s.unreported {
		if i.ID <= afterID {
			older = append(older, i)
			continue
		}
		warning := "a fault was never hit: " + i.Fault.String()
		if err := i.Fault.Check(); err != nil {
			warning += " (" + err.Error() + ")"
		}
		warnings = append(warnings, warning)
	}
	s.unreported = older
	return warnings
}

// Hits returns the number of requests that the fault has applied to.
func (i *Injection) Hits() int { return int(i.hits.Load()) }

// Remove ends the fault, unless it has ended. A request that is already being delayed waits out its delay.
func (i *Injection) Remove() {
	i.set.mu.Lock()
	defer i.set.mu.Unlock()
	i.set.remove(i)
}

// remove ends a fault. mu is held.
func (s *Set) remove(i *Injection) {
	if slices.Contains(s.active, i) {
		s.active = without(s.active, i)
		s.note("removed a fault", i)
	}
}

// Reset removes the faults with ids above afterID. It also ends all delays in progress, which would reach into the next test.
func (s *Set) Reset(afterID int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range slices.Clone(s.active) {
		if i.ID > afterID {
			s.remove(i)
		}
	}
	s.resets++
	for wake := range s.sleepers {
		close(wake)
	}
	clear(s.sleepers)
}

// sleep waits out a delay, unless the connection closes, or Reset has been called more often than resets.
func (s *Set) sleep(conn context.Context, delay time.Duration, resets int) {
	wake := make(chan struct{})
	s.mu.Lock()
	if s.resets != resets {
		s.mu.Unlock()
		return
	}
	if s.sleepers == nil {
		s.sleepers = map[chan struct{}]bool{}
	}
	s.sleepers[wake] = true
	s.mu.Unlock()

	select {
	case <-time.After(delay):
	case <-wake:
	case <-conn.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sleepers, wake)
}
