package transfer

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/base/timing"
)

// NewLimit returns a rate limit, or nil for a rate of 0.
func NewLimit(bytesPerSecond int64) *ratelimit.Limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	return ratelimit.New(func() int64 { return bytesPerSecond })
}

// FetchBytes returns the size of a fetch: bytesMax, or under a rate limit about one second's worth of bytes.
func FetchBytes(limit *ratelimit.Limiter, bytesMax int32) int32 {
	if limit == nil {
		return bytesMax
	}
	return int32(min(int64(bytesMax), max(limit.Rate(), 64<<10)))
}

// Pace waits until a limit, which may be nil, allows n more bytes.
func Pace(ctx context.Context, l *ratelimit.Limiter, n int) error {
	if l == nil {
		return nil
	}
	return l.Wait(ctx, n)
}

// ObeyThrottle waits for the throttle time of a response.
func ObeyThrottle(ctx context.Context, d time.Duration) error {
	timing.Sleep(ctx, d)
	return context.Cause(ctx)
}
