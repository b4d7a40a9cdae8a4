// Package timing has the sleep that ends with a context, and the pauses of retries and periodic work.
package timing

import (
	"context"
	"time"
)

// A Backoff gives pauses between retries that double from 10 ms up to Max.
type Backoff struct {
	Max  time.Duration
	last time.Duration
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	b.last = max(min(2*b.last, b.Max), 10*time.Millisecond)
	return b.last
}

// Reset starts again with the shortest pause.
func (b *Backoff) Reset() { b.last = 0 }

// Wait pauses, or returns early when wake is ready. It reports whether ctx is still alive.
func (b *Backoff) Wait(ctx context.Context, wake <-chan struct{}) bool {
	return SleepOrWake(ctx, b.Next(), wake)
}

// UntilTick returns the time to a node's next multiple of interval. Periodic work that sleeps this long wakes the process
// together, which costs less than waking it for each. Nodes are out of step with each other, so that they do not campaign at once.
func UntilTick(node int32, interval time.Duration) time.Duration {
	const stagger = 17130 * time.Microsecond // not round, because node ids often are
	if interval <= 0 {
		return 0
	}
	return interval - time.Duration(uint64(time.Now().UnixNano()+int64(node)*int64(stagger))%uint64(interval))
}

// Sleep waits for d, or until ctx ends. It reports whether ctx is still alive.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOrWake(ctx, d, nil) }

// SleepOrWake is a Sleep that also ends when wake is ready.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
