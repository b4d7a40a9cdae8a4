package quorum

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A voter takes the end of the leader's connection for the leader's death. So a stream whose SASL session will expire stays in use
// until its successor has logged in, and stays open until the voter has had messages from the successor.

// renewRetry is the pause after a successor has failed to log in.
const renewRetry = time.Second

// successorOf returns the channel that will deliver a stream's successor, or nil if it needs none. old may be nil.
// Once the successor is received, old must not be used, and is closed here.
func (q *Quorum) successorOf(ctx context.Context, old *peer.Stream, address string) <-chan *peer.Stream {
	if old == nil || old.RenewAt().IsZero() {
		return nil
	}
	successor := make(chan *peer.Stream)
	q.background.Go(func() {
		next := q.openSuccessor(ctx, old, address)
		if next == nil {
			return
		}
		select {
		case successor <- next:
			old.Retire()
			timing.Sleep(ctx, q.liveWithin())
			old.Close()
		case <-old.Done():
			next.Close()
		}
	})
	return successor
}

// openSuccessor waits until the renewal is due. It returns nil if old ends first, as it does with its link.
func (q *Quorum) openSuccessor(ctx context.Context, old *peer.Stream, address string) *peer.Stream {
	for pause := time.Until(old.RenewAt()); ; pause = renewRetry {
		select {
		case <-time.After(pause):
		case <-old.Done():
			return nil
		}
		next, err := q.openStream(ctx, address)
		if err == nil {
			return next
		}
		q.o.Logger.Debug("cannot renew the login at a voter", "address", address, "error", err)
	}
}
