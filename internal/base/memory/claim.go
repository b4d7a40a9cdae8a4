package memory

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// WaitMax bounds a wait whose context does not end earlier. Clients give up long before.
	WaitMax = 10 * time.Minute
	// Patience is how long a client may make no progress while it holds scarce memory. It is well below the 30 s after which the
	// waiting clients time a request out.
	Patience = 5 * time.Second
	// recheckInterval is how soon a waiter notices memory that was freed outside its pool.
	recheckInterval = time.Second
)

var (
	// ErrBusy means that other work holds the memory. A retry may succeed.
	ErrBusy = errors.New("the node's memory is in use by other requests")
	// ErrTooLarge means that the work would not fit even alone.
	ErrTooLarge = errors.New("the request is too large for the node's memory limit")
)

// A Claim is the part of a pool that one piece of work holds. It is not safe for concurrent use. The zero Claim can only be released.
type Claim struct {
	pool   *Pool
	bytes  int64
	source source
}

// A source says where the bytes of a claim come from.
type source int8

const (
	fromShare source = iota
	runningLoan
	waitingLoan // it waits to grow
)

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
	if bytes > p.claimMax() {
		return p.refuseAsTooLarge(bytes)
	}
	queue := p.grow(c, bytes)
	if queue == nil {
		return nil
	}

	waiting, wake := context.WithTimeout(ctx, WaitMax)
	defer wake()
	c.waitIn(queue, bytes, func() { p.recheckUntil(waiting.Done()) }, wake)
	if c.bytes < bytes {
		return p.refuseAsBusy()
	}
	return nil
}

func (p *Pool) recheckUntil(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-time.After(recheckInterval):
			p.mu.Lock()
			p.admit()
			p.mu.Unlock()
		}
	}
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
	if c.source == runningLoan { // it goes first, or each new claim could become one more loan that waits. keeps I1
		p.assign(&w.claim, c.bytes, waitingLoan)
		queue.MoveToFront(place)
	}
	p.waits++
	p.mu.Unlock()
	sleep()
	p.mu.Lock()
	*c = w.claim
	queue.Remove(place) // if it gave up
	if c.source == waitingLoan {
		p.assign(c, c.bytes, runningLoan)
	}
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

// GrowAtOnce is TryGrowTo for a caller that refuses nothing if it fails.
func (c *Claim) GrowAtOnce(bytes int64) bool {
	if bytes <= c.bytes {
		return true
	}
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	return c.pool.grow(c, bytes) == nil
}

// GrowWithinShare is TryGrowTo without a loan. It is for memory that only saves CPU time, and may be held for long.
func (c *Claim) GrowWithinShare(bytes int64) bool {
	if bytes <= c.bytes {
		return true
	}
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.fits(c, bytes) {
		return false
	}
	p.assign(c, bytes, fromShare)
	return true
}

// Set replaces an estimate by the bytes that are really held. It never waits. It can take the pool beyond its share.
func (c *Claim) Set(bytes int64) {
	if bytes == c.bytes {
		return
	}
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	from := c.source
	if large := p.isLarge(bytes); bytes == 0 || (!large && p.used+bytes <= p.share()) {
		from = fromShare
	} else if large && p.runningLoans == 0 {
		from = runningLoan
	}
	p.assign(c, bytes, from)
	p.admit()
}

// Release empties the claim, which can then grow again.
func (c *Claim) Release() { c.Set(0) }
