package deadline

import (
	"context"
	"math"
	"sync"
	"time"
)

type key struct{}

// A countdown ends a context when its time is used up.
type countdown struct {
	limit time.Duration

	mu    sync.Mutex
	timer *time.Timer
	end   time.Time // zero while suspended
}

// Start returns a context that ends after limit, with cause as its context.Cause. The caller calls stop when it is done.
func Start(parent context.Context, limit time.Duration, cause error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	c := &countdown{limit: limit, end: time.Now().Add(limit), timer: time.AfterFunc(limit, func() { cancel(cause) })}
	return context.WithValue(ctx, key{}, c), func() {
		c.timer.Stop()
		cancel(nil)
	}
}

// Renew gives the whole limit again, because the command has made progress. It does not end a suspension.
func Renew(ctx context.Context) {
	c, ok := ctx.Value(key{}).(*countdown)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.end.IsZero() {
		c.run(c.limit)
	}
}

// Suspend stops the countdown until resume is called. A command that bounds its further steps by itself never calls resume.
func Suspend(ctx context.Context) (resume func()) {
	c, ok := ctx.Value(key{}).(*countdown)
	if !ok {
		return func() {}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.end.IsZero() {
		return func() {}
	}
	left := time.Until(c.end)
	c.timer.Stop()
	c.end = time.Time{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.run(left)
	}
}

func (c *countdown) run(left time.Duration) {
	c.end = time.Now().Add(left)
	c.timer.Reset(left)
}

// Left returns the time until ctx ends. Without a limit, that is the longest duration.
func Left(ctx context.Context) time.Duration {
	left := time.Duration(math.MaxInt64)
	if end, ok := ctx.Deadline(); ok {
		left = time.Until(end)
	}
	if c, ok := ctx.Value(key{}).(*countdown); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.end.IsZero() {
			left = min(left, time.Until(c.end))
		}
	}
	return left
}
