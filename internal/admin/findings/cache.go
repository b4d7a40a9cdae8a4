package findings

import (
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// A result is reused for costFactor times as long as its computation took, but at most for reuseMax.
	costFactor = 100
	reuseMax   = time.Minute
	// A caller waits briefWait for a new result if the last one is younger than staleMax. Otherwise it waits longWait,
	// which is less than the time that other brokers wait for this one.
	staleMax  = 3 * time.Minute
	briefWait = 50 * time.Millisecond
	longWait  = 2500 * time.Millisecond
)

// A Cache computes findings on demand, in the background, so that a slow disk or broker does not hold up scrapes.
// The zero value is ready.
type Cache struct {
	computing sync.WaitGroup

	mu        lock.Mutex // guards the fields below
	result    []Finding
	at, until time.Time     // when result was computed, and until when it is reused
	done      chan struct{} // nil unless a computation runs
	closed    bool
}

// Get returns a recent result of compute, or false if there is none yet.
// mayHang means that compute may hang, as on a stalled disk, so that Get waits only briefly.
func (c *Cache) Get(mayHang bool, compute func() []Finding) ([]Finding, bool) {
	if done := c.refresh(compute); done != nil {
		wait := longWait
		if _, ok := c.recent(); ok || mayHang {
			wait = briefWait
		}
		select {
		case <-done:
		case <-time.After(wait):
		}
	}
	return c.recent()
}

func (c *Cache) recent() ([]Finding, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.result, time.Since(c.at) < staleMax
}

// refresh starts a computation if one is due. It returns a channel that is closed when the running computation ends, or nil.
func (c *Cache) refresh(compute func() []Finding) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if c.done != nil || c.closed || began.Before(c.until) {
		return c.done
	}
	c.done = make(chan struct{})
	c.computing.Go(func() {
		result := compute()
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.done)
		c.done = nil
		c.result = result
		c.at = time.Now()
		c.until = c.at.Add(min(costFactor*c.at.Sub(began), reuseMax))
	})
	return c.done
}

// Close waits for a running computation. No other starts afterwards.
func (c *Cache) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.computing.Wait()
}
