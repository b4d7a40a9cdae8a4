package memory

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fixedPool has a share of 100 bytes, does not borrow, and refuses claims above 200.
func fixedPool() *Pool { return NewBudget(400).WithRequests(100).Requests }

func held(t *testing.T, p *Pool, bytes int64) *Claim {
	c := p.Claim()
	if err := c.GrowTo(t.Context(), bytes); err != nil {
		t.Error(err)
	}
	return &c
}

// keeps I1, I2
func TestGrowingClaimsFinishWithinTheCapacity(t *testing.T) {
	growAtRandom(t, fixedPool())
	growAtRandom(t, NewBudget(1000).Requests)
}

func growAtRandom(t *testing.T, p *Pool) {
	synctest.Test(t, func(t *testing.T) {
		var workers sync.WaitGroup
		for seed := range uint64(50) {
			workers.Go(func() {
				random, c := rand.New(rand.NewPCG(seed, 0)), p.Claim()
				for range 50 {
					for range 1 + random.IntN(3) {
						if err := c.GrowTo(t.Context(), c.Bytes()+random.Int64N(60)); err != nil {
							t.Error(err)
						}
						p.mu.Lock()
						if p.used > p.share() || p.lent > p.ledger.Limit() {
							t.Errorf("%d bytes are used, and %d lent", p.used, p.lent)
						}
						p.mu.Unlock()
						time.Sleep(time.Millisecond)
					}
					c.Release()
				}
			})
		}
		workers.Wait()
		if s := p.Stats(); s.Used != 0 || s.Waiting != 0 || s.Waits == 0 || p.runningLoans != 0 || p.ledger.claimed.Load() != 0 {
			t.Errorf("at the end: %+v", s)
		}
	})
}

// keeps I3, I4
func TestWaitersKeepTheirOrderAndGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := fixedPool(), time.Now()
		for _, bytes := range []int64{200, 50, 40} {
			held(t, p, bytes)
		}
		go func() {
			if c := p.Claim(); !errors.Is(c.GrowTo(t.Context(), 20), ErrBusy) {
				t.Error("a claim beyond the capacity was not refused")
			}
		}()
		time.Sleep(time.Second)
		if c := p.Claim(); !p.Scarce() || !errors.Is(c.TryGrowTo(5), ErrBusy) || !errors.Is(c.GrowTo(t.Context(), 201), ErrTooLarge) {
			t.Errorf("behind a waiter: %+v", p.Stats())
		}
		held(t, p, 5)
		if waited := time.Since(began); waited != WaitMax {
			t.Errorf("the second waiter was served after %v", waited)
		}
	})
}

// keeps I7
func TestAClaimDoesNotAllocate(t *testing.T) {
	p := fixedPool()
	if n := testing.AllocsPerRun(10, func() {
		c := p.Claim()
		c.Await(10)
		if err := c.GrowTo(context.Background(), 20); err != nil {
			t.Error(err)
		}
		c.Release()
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// keeps I1, I3
func TestAPoolBorrowsWhatIsFreeAndLeavesTheShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(2400)
		report := held(t, b.Reports, 600)
		for range 5 {
			held(t, b.Requests, 200)
		}
		go held(t, b.Requests, 200)
		synctest.Wait()
		held(t, b.Requests, 30)
		held(t, b.Responses, 10)
		if s := b.Requests.Stats(); s.Used != 1030 || s.Waits != 1 {
			t.Errorf("with nothing free: %+v", s)
		}
		report.Release()
		time.Sleep(2 * recheckInterval)
		if s := b.Requests.Stats(); s.Used != 1230 {
			t.Errorf("after another pool has freed memory: %+v", s)
		}
	})
}

func TestLoansFollowTheLimitAndTheStoredState(t *testing.T) {
	limit := int64(2400)
	b := newBudget(&ledger{limit: func() int64 { return limit }, measured: func() int64 { return 1600 }})
	held(t, b.Requests, 200)
	second := b.Requests.Claim()
	if err := second.TryGrowTo(200); !errors.Is(err, ErrBusy) {
		t.Errorf("in a full process: %v", err)
	}
	limit *= 2
	if err := second.TryGrowTo(200); err != nil || b.Requests.Share() != 600 {
		t.Errorf("after a resize: %v, with %+v", err, b.Requests.Stats())
	}
}

func TestAShareShrinksWhileNothingIsFree(t *testing.T) {
	const limit = 256 << 20
	for stored, want := range map[int64]int{limit / 2: 32, limit / 4 * 3: 8} {
		pool := newBudget(&ledger{limit: func() int64 { return limit }, measured: func() int64 { return stored }}).Requests
		granted := 0
		for range 100 {
			if c := pool.Claim(); c.GrowWithinShare(1 << 20) {
				granted++
			}
		}
		if granted != want {
			t.Errorf("beside %d MiB, the share has %d MiB, want %d", stored>>20, granted, want)
		}
	}
}
