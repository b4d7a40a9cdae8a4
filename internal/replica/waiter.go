package replica

import (
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
)

// A Waiter is woken by partitions that it watches: a long poll, an acks=all. Make one with NewWaiter, Watch partitions, look, wait on C, look again, Stop.
type Waiter struct {
	C chan struct{} // of capacity 1: many wakes are one

	watches []*watch // each in the list of a partition
}

// A watch is a waiter's place in the list of a partition.
type watch struct {
	waiter     *Waiter
	idle       *Idle // instead of waiter; the first wake takes it off the list
	list       *waiterList
	prev, next *watch
}

// A waiterList are the waiters of one partition. Without any, a wake takes no lock.
type waiterList struct {
	wakes atomic.Uint32
	count atomic.Int32 // raised before a waiter looks, loaded after what it looks at was stored

	// mu guards the list. Only IdleSet.mu is taken under it.
	mu    lock.Mutex
	first *watch
}

// NewWaiter returns a waiter that watches nothing.
func NewWaiter() *Waiter { return &Waiter{C: make(chan struct{}, 1)} }

// Watch has w woken whenever p's high watermark, last stable offset, log start, leadership or existence changes. A waiter may watch many.
func (p *Partition) Watch(w *Waiter) { w.watch(&p.waiters) }

// WatchAppends is Watch for a follower's fetch: it wakes at the log end offset instead of the high watermark.
func (p *Partition) WatchAppends(w *Waiter) { w.watch(&p.followers) }

// WatchSafe is Watch for a produce that waits for Safe.
func (p *Partition) WatchSafe(w *Waiter) { w.watch(&p.writers) }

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

// wake wakes everybody who is in the list.
func (l *waiterList) wake() {
	if l.wakes.Add(1); l.count.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for next := l.first; next != nil; {
		n := next
		if next = n.next; n.idle != nil {
			l.unlink(n)
			n.idle.end(true)
		} else {
			signal(n.waiter.C)
		}
	}
}

// signal wakes the reader of a channel of capacity 1, unless it has not looked since the last signal.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
