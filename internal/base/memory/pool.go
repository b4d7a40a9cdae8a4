package memory

import (
	"container/list"
	"fmt"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
)

// A Pool is the memory for one kind of work. It is safe for concurrent use.
type Pool struct {
	name               string
	capacity, claimMax int64

	mu        sync.Mutex // nothing waits under it
	used      int64      // by ordinary claims
	oversized int64      // by the oversized claim; 0 if there is none
	// The queues hold the *waiter values for an ordinary claim, and for the oversized one.
	queue, oversizedQueue list.List
	waits, refusals       int64
	refusedAt             time.Time // when work was last refused because others held the memory
}

// A waiter waits until its claim has grown to bytes.
type waiter struct {
	claim Claim // a copy, so that claims that never wait can stay on the stack
	bytes int64
	wake  func()
}

// NewPool returns a pool that refuses claims above claimMax.
func NewPool(name string, capacity, claimMax int64) *Pool {
	return &Pool{name: name, capacity: capacity, claimMax: claimMax}
}

// Stats describe the use of a pool.
type Stats struct {
	Name            string
	Capacity, Used  int64
	Waiting         int
	Waits, Refusals int64 // since the start
}

// Stats returns the current use.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Stats{p.name, p.capacity, p.used + p.oversized, p.queue.Len() + p.oversizedQueue.Len(), p.waits, p.refusals}
}

// Scarce reports whether work waits for the pool, was just refused, or has overdrawn it.
func (p *Pool) Scarce() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queue.Len()+p.oversizedQueue.Len() > 0 || p.used > p.capacity || time.Since(p.refusedAt).Abs() < Patience
}

func (p *Pool) isOrdinary(bytes int64) bool { return bytes <= p.capacity/2 }

// fits reports whether c can become an ordinary claim of a size. mu is held, as in the methods below.
func (p *Pool) fits(c *Claim, bytes int64) bool {
	return !c.oversized && p.isOrdinary(bytes) && p.used-c.bytes+bytes <= p.capacity
}

// assign gives a claim its new size.
func (p *Pool) assign(c *Claim, bytes int64, oversized bool) {
	if c.oversized {
		p.oversized = 0
	} else {
		p.used -= c.bytes
	}
	if oversized {
		invariants.Check(p.oversized == 0, "memory I1: a pool has two oversized claims")
		p.oversized = bytes
	} else {
		p.used += bytes
	}
	c.bytes, c.oversized = bytes, oversized
}

// grow enlarges a claim, or returns the queue in which it has to wait. keeps I2, I3
func (p *Pool) grow(c *Claim, bytes int64) *list.List {
	isNew := c.bytes == 0 && p.isOrdinary(bytes)
	switch {
	case isNew && (p.queue.Len() > 0 || !p.fits(c, bytes)):
		return &p.queue
	case p.fits(c, bytes):
		p.assign(c, bytes, false)
	case c.oversized || p.oversized == 0:
		p.assign(c, bytes, true)
		p.admit()
	default:
		return &p.oversizedQueue
	}
	return nil
}

// admit serves the waiters whose turn has come.
func (p *Pool) admit() {
	if p.oversized == 0 && p.oversizedQueue.Len() > 0 {
		w := p.oversizedQueue.Remove(p.oversizedQueue.Front()).(*waiter)
		p.assign(&w.claim, w.bytes, true)
		w.wake()
	}
	for p.queue.Len() > 0 {
		w := p.queue.Front().Value.(*waiter)
		if !p.fits(&w.claim, w.bytes) {
			return
		}
		p.queue.Remove(p.queue.Front())
		p.assign(&w.claim, w.bytes, false)
		w.wake()
	}
}

func (p *Pool) refuseAsBusy() error {
	p.refusals++
	p.refusedAt = time.Now()
	return fmt.Errorf("%w (pool %s): try again later", ErrBusy, p.name)
}

func (p *Pool) refuseAsTooLarge(bytes int64) error {
	p.refusals++
	return fmt.Errorf("%w: it needs %d MiB, and one request may use %d MiB", ErrTooLarge, bytes>>20, p.claimMax>>20)
}
