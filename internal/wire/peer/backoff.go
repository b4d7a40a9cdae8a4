package peer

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
	return Sleep(ctx, b.Next(), wake)
}

// Sleep waits for d, or until wake is ready. It reports whether ctx is still alive.
func Sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
