package coordinator

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
)

// producerIDs hands out producer ids from a block that the controller has allocated to this node. No id is handed out twice,
// even across restarts.
type producerIDs struct {
	// allocate gets the next block; it is durable when it returns.
	allocate func(ctx context.Context) (first int64, n int32, err error)

	// turn is a channel of capacity 1 that serves as the lock of the block. It is held while the controller is asked for the
	// next block, so a request that waits for it must be able to give up.
	turn      chan struct{}
	next, end int64
}

// producerIDTimeout bounds how long InitProducerId waits for an active controller.
const producerIDTimeout = 5 * time.Second

func (p *producerIDs) take(ctx context.Context, img *metadata.Image) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, producerIDTimeout)
	defer cancel()
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return -1, ctx.Err()
	}
	fromBeforeMirror := p.next < metadata.OwnProducerIDs && img.NextProducerID() >= metadata.OwnProducerIDs
	if p.next == p.end || fromBeforeMirror {
		first, n, err := p.allocate(ctx)
		if err != nil {
			return -1, err
		}
		p.next, p.end = first, first+int64(n)
	}
	id := p.next
	p.next++
	return id, nil
}

// NewProducerID returns a producer id that was never used, or -1 and a retriable code.
func (t *Transactions) NewProducerID(ctx context.Context) (id int64, code int16) {
	if t.options.noMemory() {
		return -1, kerr.CoordinatorLoadInProgress.Code
	}
	return t.nextProducerID(ctx)
}

// nextProducerID is NewProducerID for a transaction that ends at its last epoch, which adds no producer.
func (t *Transactions) nextProducerID(ctx context.Context) (id int64, code int16) {
	id, err := t.ids.take(ctx, t.options.Image())
	if err != nil {
		t.options.Log.Error("failed to allocate a block of producer ids", "error", err)
		return -1, kerr.CoordinatorLoadInProgress.Code
	}
	return id, 0
}
