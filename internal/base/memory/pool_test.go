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

func held(t *testing.T, p *Pool, bytes int64) *Claim {
	c := p.Claim()
	if err := c.GrowTo(t.Context(), bytes); err != nil {
		t.Error(err)
	}
	return &c
}

// keeps I1, I2
func TestGrowingClaimsFinishWithinTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool("p", 100, 200)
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
						if p.used > p.capacity {
							t.Errorf("%d bytes are used", p.used)
						}
						p.mu.Unlock()
						time.Sleep(time.Millisecond)
					}
					c.Release()
				}
			})
		}
		workers.Wait()
		if s := p.Stats(); s.Used != 0 || s.Waiting != 0 || s.Waits == 0 {
			t.Errorf("at the end: %+v", s)
		}
	})
}

// keeps I3, I4
func TestWaitersKeepTheirOrderAndGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := NewPool("p", 100, 200), time.Now()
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
	p := NewPool("p", 100, 200)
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
