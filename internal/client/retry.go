package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The pause between two attempts doubles from BackoffMin to BackoffMax.
const (
	BackoffMin = 10 * time.Millisecond
	BackoffMax = time.Second
)

// A transient is a failure that Retry repeats.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// Transient marks a failure that may pass, without changing its text.
func Transient(err error) error { return transient{err} }

// Transientf is Transient of a new error.
func Transientf(format string, args ...any) error { return transient{fmt.Errorf(format, args...)} }

// IsTransient reports whether err wraps a failure that Transient has marked.
func IsTransient(err error) bool { return errors.As(err, new(transient)) }

// MayPass reports whether an error of franz-go or kadm is worth another attempt.
func MayPass(err error) bool {
	if IsDenied(err) { // franz-go calls every failure to get a producer id retryable
		return false
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		return !slices.ContainsFunc(shards.Errs, func(e kadm.ShardError) bool { return !MayPass(e.Err) })
	}
	connectionFailed := kgo.IsRetryableBrokerErr(err) || errors.As(err, new(net.Error)) || errors.Is(err, io.EOF)
	return IsTransient(err) || kerr.IsRetriable(err) || connectionFailed
}

// A Retry repeats an attempt while its failure is marked as Transient. The zero value does so until the context ends.
type Retry struct {
	// Patience, unless it is 0, is how long the attempts may fail.
	Patience time.Duration
	// Progress, unless it is nil, counts the work that is done. When the count changes, the patience starts again.
	Progress func() int64
}

// Do returns the error of the last attempt. That is still transient only if ctx has ended.
func (r Retry) Do(ctx context.Context, attempt func() error) error {
	var failingSince time.Time
	var done int64
	for backoff := BackoffMin; ; backoff = min(2*backoff, BackoffMax) {
		err := attempt()
		if !IsTransient(err) || ctx.Err() != nil {
			return err
		}
		if r.Progress != nil && r.Progress() != done {
			done = r.Progress()
			failingSince, backoff = time.Now(), BackoffMin
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if r.Patience > 0 && time.Since(failingSince) >= r.Patience {
			return fmt.Errorf("no progress for %v: %v", r.Patience, err) // not wrapped, so that an outer Retry ends too
		}
		pause(ctx, backoff)
		if ctx.Err() != nil {
			return err
		}
	}
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
