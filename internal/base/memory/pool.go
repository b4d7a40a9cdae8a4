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
	name            string
	ledger          *ledger
	share, claimMax func() int64
	borrows         bool // from the free memory; otherwise it has only the loan of I2

	mu           sync.Mutex // nothing waits under it
	used, lent   int64      // of the share, and in loans
	runningLoans int        // those that do not wait in this pool
	// The queues hold the *waiter values of new claims that the share can take, and of all others.
	queue, loanQueue list.List
	waits, refusals  int64
	refusedAt        time.Time // when work was last refused because others held the memory
}

// A waiter waits until its claim has grown to bytes.
type waiter struct {
	claim Claim // a copy, so that claims that never wait can stay on the stack
	bytes int64
	wake  func()
}

// Stats describe the use of a pool.
type Stats struct {
	Name            string
	Capacity, Used  int64 // the share, and all claims
	Waiting         int
	Waits, Refusals int64 // since the start
}

// Stats returns the current use.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Stats{p.name, p.share(), p.used + p.lent, p.queue.Len() + p.loanQueue.Len(), p.waits, p.refusals}
}

// Share returns the bytes that the pool has without a loan. While nothing is free, it has a quarter of them.
func (p *Pool) Share() int64 { return p.share() }

// Scarce reports whether work waits for the pool or was just refused, or whether the pool is Overdrawn.
func (p *Pool) Scarce() bool {
	p.mu.Lock()
	lacking := p.queue.Len()+p.loanQueue.Len() > 0 || time.Since(p.refusedAt).Abs() < Patience
	p.mu.Unlock()
	return lacking || p.Overdrawn()
}

// Overdrawn reports whether Claim.Set has taken the pool so far beyond its share that the process is in danger.
func (p *Pool) Overdrawn() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used > p.share() && p.used > p.ledger.ClaimMax() && p.ledger.free() < 0
}

// isLarge reports whether a claim of this size must be a loan. keeps I3
func (p *Pool) isLarge(bytes int64) bool {
	if p.borrows {
		return bytes > p.share()/8
	}
	return bytes > p.share()/2
}

// fits reports whether the share can take c at a size. mu is held, as in the methods below.
func (p *Pool) fits(c *Claim, bytes int64) bool {
	used, share := p.used-c.bytes+bytes, p.share()
	if c.source != fromShare || used > share {
		return false
	}
	// Beside much stored state, the full shares and a loan of each pool would exceed the limit.
	return !p.borrows || used <= share/4 || p.isFree(bytes-c.bytes)
}

// isFree reports whether the process can lend the pool more bytes.
func (p *Pool) isFree(bytes int64) bool { return p.borrows && bytes <= p.ledger.free() }

// assign gives a claim its new size and source.
func (p *Pool) assign(c *Claim, bytes int64, from source) {
	p.ledger.claimed.Add(bytes - c.bytes)
	p.count(c, -1)
	c.bytes, c.source = bytes, from
	p.count(c, +1)
	invariants.Check(p.used >= 0 && p.lent >= 0 && p.runningLoans >= 0, "memory I1: a claim was released twice")
}

func (p *Pool) count(c *Claim, sign int) {
	if c.source == fromShare {
		p.used += int64(sign) * c.bytes
	} else {
		p.lent += int64(sign) * c.bytes
	}
	if c.source == runningLoan {
		p.runningLoans += sign
	}
}

// grow enlarges a claim, or returns the queue in which it has to wait. keeps I3
func (p *Pool) grow(c *Claim, bytes int64) *list.List {
	isNew, queue := c.bytes == 0, &p.loanQueue
	if isNew && !p.isLarge(bytes) {
		queue = &p.queue
	}
	if (isNew && queue.Len() > 0) || !p.grant(c, bytes) {
		return queue
	}
	if !isNew {
		p.admit() // the claim may have left the share
	}
	return nil
}

// grant enlarges a claim whose turn it is, if there is memory for it. keeps I1, I2
func (p *Pool) grant(c *Claim, bytes int64) bool {
	small := !p.isLarge(bytes)
	if small && p.fits(c, bytes) {
		p.assign(c, bytes, fromShare)
		return true
	}
	var lends bool
	if small && c.bytes == 0 { // the share will have room for it, so it takes nothing that the other queue waits for
		lends = p.loanQueue.Len() == 0 && p.isFree(bytes)
	} else {
		alone := p.runningLoans == 0 || (p.runningLoans == 1 && c.source == runningLoan)
		lends = alone || p.isFree(bytes-c.bytes)
	}
	if lends {
		p.assign(c, bytes, runningLoan)
	}
	return lends
}

// admit serves the waiters whose turn has come.
func (p *Pool) admit() {
	for _, queue := range [...]*list.List{&p.loanQueue, &p.queue} {
		for queue.Len() > 0 {
			w := queue.Front().Value.(*waiter)
			if !p.grant(&w.claim, w.bytes) {
				break
			}
			queue.Remove(queue.Front())
			w.wake()
		}
	}
}

func (p *Pool) refuseAsBusy() error {
	p.refusals++
	p.refusedAt = time.Now()
	return fmt.Errorf("%w (pool %s): try again later", ErrBusy, p.name)
}

func (p *Pool) refuseAsTooLarge(bytes int64) error {
	p.refusals++
	return fmt.Errorf("%w: it needs %d MiB, and one request may use %d MiB", ErrTooLarge, bytes>>20, p.claimMax()>>20)
}
