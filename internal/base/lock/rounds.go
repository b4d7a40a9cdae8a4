package lock

import (
	"context"
	"errors"
	"sync/atomic"
)

// Rounds runs a refresh, one at a time, for callers who each need one that begins after their call.
// Those who wait together share the next one.
type Rounds struct {
	begun     atomic.Int64
	running   chan struct{} // holds a value during a round, and guards succeeded
	succeeded int64         // the last of begun that returned no error
}

// ErrBusy means that a caller's time ended during an earlier round.
var ErrBusy = errors.New("it is still being read")

// NewRounds returns Rounds of which none has run.
func NewRounds() *Rounds { return &Rounds{running: make(chan struct{}, 1)} }

// Run returns nil when a round that began after the call has succeeded. It calls refresh unless another caller's round has.
func (r *Rounds) Run(ctx context.Context, refresh func(context.Context) error) error {
	tooEarly := r.begun.Load()
	select {
	case r.running <- struct{}{}:
		defer func() { <-r.running }()
	case <-ctx.Done():
		return ErrBusy
	}
	if r.succeeded > tooEarly {
		return nil
	}
	round := r.begun.Add(1)
	if err := refresh(ctx); err != nil {
		return err
	}
	r.succeeded = round
	return nil
}
