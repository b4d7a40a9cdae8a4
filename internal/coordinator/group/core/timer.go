package core

import (
	"container/heap"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
)

// A Timer fires once after its deadline. Its key in the heap may be earlier than the deadline, so that a heartbeat only has to
// move the deadline. The heap is corrected when that key comes due.
type Timer struct {
	Fire     func(now time.Time) Effect
	deadline time.Time // zero if the timer is not armed
	due      time.Time // its key in the heap
	index    int       // in the heap, plus one; 0: not in it
}

type timerHeap []*Timer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool { return h[i].due.Before(h[j].due) }

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	t := x.(*Timer)
	*h = append(*h, t)
	t.index = len(*h)
}

func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	t.index = 0
	return t
}

// Arm sets the deadline of t, and replaces an earlier one.
func (s *Env) Arm(t *Timer, at time.Time) {
	t.deadline = at
	switch {
	case s.unloaded:
	case t.index == 0:
		t.due = at
		heap.Push(&s.timers, t)
	case at.Before(t.due):
		t.due = at
		heap.Fix(&s.timers, t.index-1)
	}
}

// Running reports whether the timer is armed. t may be nil.
func (t *Timer) Running() bool { return t != nil && t.index != 0 }

// Stop disarms timers. Nil ones are skipped.
func (s *Env) Stop(timers ...*Timer) {
	for _, t := range timers {
		if t.Running() {
			t.deadline = time.Time{}
			heap.Remove(&s.timers, t.index-1)
		}
	}
}

// StopAll disarms all timers for good.
func (s *Env) StopAll() {
	for _, t := range s.timers {
		t.index = 0
	}
	s.timers, s.unloaded = nil, true
}

// NextDue returns when Expired may next have a timer. It may be early, never late.
func (s *Env) NextDue() (time.Time, bool) {
	if len(s.timers) == 0 {
		return time.Time{}, false
	}
	return s.timers[0].due, true
}

// Expired removes and returns one timer whose deadline has passed, or nil if there is none.
func (s *Env) Expired(now time.Time) *Timer {
	for len(s.timers) > 0 && !s.timers[0].due.After(now) {
		t := s.timers[0]
		if t.deadline.After(now) {
			t.due = t.deadline
			heap.Fix(&s.timers, 0)
			continue
		}
		heap.Pop(&s.timers)
		t.deadline = time.Time{}
		return t
	}
	return nil
}

// CheckedMax bounds the groups, members and timers that one check of invariants visits, so that a test with many stays fast.
const CheckedMax = 32

// CheckInvariants checks the first timers.
func (s *Env) CheckInvariants() {
	for i, t := range s.timers[:min(len(s.timers), CheckedMax)] {
		parent := s.timers[max(i-1, 0)/2]
		invariants.Check(t.index == i+1 && !t.due.After(t.deadline) && !t.due.Before(parent.due), "core I1: timer %d would fire late", i)
	}
	invariants.Check(!s.unloaded || len(s.timers) == 0, "core I2: %d timers run after StopAll", len(s.timers))
}
