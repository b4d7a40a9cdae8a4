package replica

import (
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
)

// A Waiter is woken by the partitions that it watches. Long polls and acks=all produces use one: call NewWaiter and Watch,
// check the condition, wait on C, check again, and finally call Stop.
type Waiter struct {
	C chan struct{} // has capacity 1, so several wakes collapse into one

	watches []*watch // each in the list of a partition
}

// A watch is a waiter's place in the list of a partition.
type watch struct {
	waiter     *Waiter
	idle       *Idle // instead of waiter; the first wake takes it off the list
	list       *waiterList
	prev, next *watch
}

// A waiterList holds the waiters of one partition. While it is empty, wake takes no lock.
type waiterList struct {
	wakes atomic.Uint32
	count atomic.Int32 // raised before a waiter checks its condition, and loaded after that condition has changed

	// mu guards the list. Only IdleSet.mu is taken under it.
	mu    lock.Mutex
	first *watch
}

// NewWaiter returns a waiter that watches nothing.
func NewWaiter() *Waiter { return &Waiter{C: make(chan struct{}, 1)} }

// Watch wakes w whenever p's high watermark, last stable offset, log start offset, leadership or existence changes.
// A waiter may watch many partitions.
func (p *Partition) Watch(w *Waiter) { w.watch(&p.waiters) }

// WatchAppends is Watch for a follower's fetch: it wakes at the log end offset instead of the high watermark.
func (p *Partition) WatchAppends(w *Waiter) { w.watch(&p.followers) }

func (w *Waiter) watch(list *waiterList) {
	n := &watch{waiter: w, list: list}
	w.watches = append(w.watches, n)
	n.list.add(n)
}

// Stop ends all watching.
func (w *Waiter) Stop() {
	for _, n := range w.watches {
		n.list.remove(n)
	}
	w.watches = nil
}

func (l *waiterList) add(n *watch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.Add(1)
	n.prev, n.next = nil, l.first
	if l.first != nil {
		l.first.prev = n
	}
	l.first = n
}

func (l *waiterList) remove(n *watch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unlink(n)
}

// unlink does nothing if n is not in the list. mu is held.
func (l *waiterList) unlink(n *watch) {
	if n.prev == nil && l.first != n {
		return
	}
	l.count.Add(-1)
	if n.prev != nil {
		n.prev.next = n.next
	} else {
		l.first = n.next
	}
	if n.next != nil {
		n.next.prev = n.prev
	}
	n.prev, n.next = nil, nil
}

// wake wakes all waiters in the list.
func (l *waiterList) wake() {
	l.wakes.Add(1)
	if l.count.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for next := l.first; next != nil; {
		n := next
		next = n.next
		if n.idle != nil {
			l.unlink(n)
			n.idle.end(true)
		} else {
			signal(n.waiter.C)
		}
	}
}

// signal wakes the reader of a channel of capacity 1. It does nothing if a signal is already pending.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
