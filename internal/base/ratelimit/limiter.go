package ratelimit

import (
	"context"
	"math"

	"golang.org/x/time/rate"
)

// burst is the most bytes that pass without a wait.
const burst = 64 << 10

// A Limiter is safe for concurrent use.
type Limiter struct {
	bytesPerSecond func() int64
	bucket         *rate.Limiter
}

// New returns a Limiter that reads its rate before each wait. A rate below 1 counts as 1.
func New(bytesPerSecond func() int64) *Limiter {
	return &Limiter{bytesPerSecond, rate.NewLimiter(1, burst)}
}

// Wait returns when n bytes may pass, or with the error of ctx.
func (l *Limiter) Wait(ctx context.Context, n int) error {
	for n > 0 {
		limit := max(l.bytesPerSecond(), 1)
		if limit == math.MaxInt64 {
			break
		}
		step := min(n, int(min(limit, burst))) // at most a second's worth. keeps I2
		l.bucket.SetLimit(rate.Limit(limit))
		if err := l.bucket.WaitN(ctx, step); err != nil {
			return err
		}
		n -= step
	}
	return ctx.Err()
}

// Rate returns the current bytes per second.
func (l *Limiter) Rate() int64 { return l.bytesPerSecond() }
