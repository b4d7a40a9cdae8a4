package memory

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// WaitMax bounds a wait whose context does not end earlier.
	WaitMax = time.Minute
	// Patience is how long a client may make no progress, and HoldMax how long it may take in all, while it holds scarce memory.
	// Both are well below the 30 s after which clients time a request out.
	Patience = 5 * time.Second
	HoldMax  = 15 * time.Second
)

var (
	// ErrBusy means that other work holds the memory. A retry may succeed.
	ErrBusy = errors.New("the node's memory is in use by other requests")
	// ErrTooLarge means that the work would not fit even alone.
	ErrTooLarge = errors.New("the request is too large for the node's memory limit")
)

// A Claim is the share of a pool that one piece of work holds. It is not safe for concurrent use. The zero Claim can only be released.
type Claim struct {
	pool      *Pool
	bytes     int64
	oversized bool
}

// Claim returns an empty claim.
func (p *Pool) Claim() Claim { return Claim{pool: p} }

// Bytes returns the size of the claim.
func (c *Claim) Bytes() int64 { return c.bytes }

// GrowTo waits until the claim has at least bytes. After ErrBusy or ErrTooLarge, the claim is as it was. keeps I4
func (c *Claim) GrowTo(ctx context.Context, bytes int64) error {
	if bytes <= c.bytes {
		return nil
	}
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if bytes > p.claimMax {
		return p.refuseAsTooLarge(bytes)
	}
	queue := p.grow(c, bytes)
	if queue == nil {
		return nil
	}

	waiting, wake := context.WithTimeout(ctx, WaitMax)
	defer wake()
	c.waitIn(queue, bytes, func() { <-waiting.Done() }, wake)
	if c.bytes < bytes {
		return p.refuseAsBusy()
	}
	return nil
}

// Await is GrowTo for a pool whose holders only compute, so that the memory always comes.
func (c *Claim) Await(bytes int64) {
	if bytes <= c.bytes {
		return
	}
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if queue := c.pool.grow(c, bytes); queue != nil {
		var turn sync.Mutex // unlike a channel, it works between bubbles of testing/synctest, which share the codecs
		turn.Lock()
		c.waitIn(queue, bytes, turn.Lock, turn.Unlock)
	}
}

// waitIn queues the claim, and unlocks the pool while sleep runs.
func (c *Claim) waitIn(queue *list.List, bytes int64, sleep, wake func()) {
	p, w := c.pool, &waiter{*c, bytes, wake}
	place := queue.PushBack(w)
	p.waits++
	p.mu.Unlock()
	sleep()
	p.mu.Lock()
	*c = w.claim
	queue.Remove(place) // if it gave up
	p.admit()
}

// TryGrowTo is GrowTo without a wait, and so needs no order among pools. It is for memory that the caller can drop.
func (c *Claim) TryGrowTo(bytes int64) error {
	if bytes <= c.bytes {
		return nil
	}
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.grow(c, bytes) != nil {
		return p.refuseAsBusy()
	}
	return nil
}

// Set replaces an estimate by the bytes that are really held. It never waits. If it overdraws the pool, new claims wait.
func (c *Claim) Set(bytes int64) {
	if bytes == c.bytes {
		return
	}
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	p.assign(c, bytes, !p.isOrdinary(bytes) && (c.oversized || p.oversized == 0))
	p.admit()
}

// Release empties the claim, which can then grow again.
func (c *Claim) Release() { c.Set(0) }
