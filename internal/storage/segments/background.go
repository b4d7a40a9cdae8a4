package segments

import (
	"context"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// A Background runs the goroutines of a log. Each ends by itself or at Stop, which waits for it.
type Background struct {
	wait sync.WaitGroup

	// mu guards the fields below. It is a leaf.
	mu      lock.Mutex
	quit    chan struct{} // closed by Stop; created by the first Start
	stopped bool
	running map[string]bool
}

// Start runs f, unless a goroutine of that name is running or Stop was called.
func (b *Background) Start(name string, f func(quit <-chan struct{})) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stopped || b.running[name] {
		return
	}
	if b.quit == nil {
		b.quit, b.running = make(chan struct{}), map[string]bool{}
	}
	b.running[name] = true
	quit := b.quit
	b.wait.Go(func() { f(quit) })
}

// Ended unregisters a goroutine if done, which runs under the lock, returns true. The goroutine must then return.
func (b *Background) Ended(name string, done func() bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !done() {
		return false
	}
	delete(b.running, name)
	return true
}

// Stop ends all goroutines and waits for them. Start does nothing afterwards.
func (b *Background) Stop() {
	b.mu.Lock()
	if !b.stopped {
		b.stopped = true
		if b.quit != nil {
			close(b.quit)
		}
	}
	b.mu.Unlock()
	b.wait.Wait()
}

// Repeat calls do after delay, and again interval after each call has returned, until ctx ends.
func Repeat(ctx context.Context, delay, interval time.Duration, do func(context.Context)) {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		do(ctx)
		timer.Reset(interval)
	}
}
