package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/units"
)

// The pause between two attempts doubles from backoffMin to backoffMax.
const (
	backoffMin = 10 * time.Millisecond
	backoffMax = time.Second
)

// A transient is a failure that Retry repeats.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// Transient marks a failure that may pass, without changing its text. It returns nil for nil.
func Transient(err error) error {
	if err == nil {
		return nil
	}
	return transient{err}
}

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
	// A broker that has just been fenced is missing from the client's metadata. franz-go does not export that error.
	isFenced := err != nil && strings.HasSuffix(err.Error(), "unknown broker")
	return IsTransient(err) || kerr.IsRetriable(err) || connectionFailed || isFenced
}

// A Retry repeats an attempt while its failure is marked as Transient. The zero value does so until the context ends.
// It is also how a command waits for a state: the attempt then returns what is still missing as a transient error.
type Retry struct {
	// Every, unless it is 0, replaces the growing pause between two attempts.
	Every time.Duration
	// Until, unless it is zero, is when the last attempt begins. The first one is made in any case.
	Until time.Time
	// Patience, unless it is 0, is how long the attempts may fail.
	Patience time.Duration
	// Progress, unless it is nil, counts the work that is done. When the count changes, the patience starts again.
	Progress func() int64
}

// Do returns the error of the last attempt. That is still transient only if ctx has ended or Until has passed.
// If the end of ctx has cut an attempt short, the transient failure of the one before says more, and is returned instead.
func (r Retry) Do(ctx context.Context, attempt func() error) error {
	var failingSince time.Time
	var done int64
	var previous error
	for backoff := backoffMin; ; backoff = min(2*backoff, backoffMax) {
		err := attempt()
		switch {
		case !IsTransient(err):
			return err
		case ctx.Err() != nil:
			return cmp.Or(previous, err)
		}
		previous = err
		if r.Progress != nil && r.Progress() != done {
			done = r.Progress()
			failingSince, backoff = time.Now(), backoffMin
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if r.Patience > 0 && time.Since(failingSince) >= r.Patience {
			return fmt.Errorf("no progress for %v: %v", r.Patience, err) // not wrapped, so that an outer Retry ends too
		}
		pause := cmp.Or(r.Every, backoff)
		if !r.Until.IsZero() {
			pause = min(pause, time.Until(r.Until))
		}
		if pause <= 0 || !timing.Sleep(ctx, pause) {
			return err
		}
	}
}

// Poll calls done until it returns true, and reports whether it did so in time.
func (r Retry) Poll(ctx context.Context, done func() bool) bool {
	return r.Do(ctx, func() error {
		if done() {
			return nil
		}
		return Transientf("not yet")
	}) == nil
}

// Step repeats requests of franz-go or kadm while their failure may pass, and ends them after limit, even within a request.
// what names the step in its error, such as "creating topic orders".
func Step(ctx context.Context, limit time.Duration, what string, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := Retry{}.Do(ctx, func() error {
		err := attempt(ctx)
		if err != nil && (ctx.Err() != nil || MayPass(err)) {
			return Transient(err)
		}
		return err
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s did not succeed within %s: %w", what, units.FormatDuration(limit), err)
	}
	return fmt.Errorf("%s: %w", what, err)
}
