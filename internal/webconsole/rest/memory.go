package rest

import (
	"context"
	"errors"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
)

const (
	// pageBytes is about what any route takes, and partitionBytes what it may take for each partition of the cluster.
	pageBytes      = 512 << 10
	partitionBytes = 256
	// groupListBytes has room for a list of 50,000 groups.
	groupListBytes = 24 << 20
	// recordCopies counts the copies that showing a whole record makes: its bytes, its JSON, and both encoded.
	recordCopies = 6
)

// A requestClaim is the memory of a request. A report that was left to wait for a disk may still use it after the request's end.
type requestClaim struct {
	mu       lock.Mutex
	claim    memory.Claim
	released bool
	endWaits context.CancelFunc
}

// newRequestClaim also returns the request's context, which ends with the release of the claim.
func newRequestClaim(ctx context.Context, pool *memory.Pool) (context.Context, *requestClaim) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &requestClaim{claim: pool.Claim(), endWaits: cancel}
}

// growTo fails after release, because nothing would free that memory.
func (r *requestClaim) growTo(ctx context.Context, bytes int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.released {
		return context.Canceled
	}
	return r.claim.GrowTo(ctx, bytes)
}

func (r *requestClaim) release() {
	r.endWaits()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.released = true
	r.claim.Release()
}

// reserveAbout waits for the memory of a page that may take some more bytes. An estimate is no reason to refuse a request.
func (c *call) reserveAbout(more int64) error {
	return c.claim.growTo(c.ctx, min(pageBytes+int64(c.img.PartitionCount())*partitionBytes+more, c.node.Memory.ClaimMax()))
}

// openBatch decompresses a batch. Its size is not known in advance, so a large one is tried again with a larger claim.
func (c *call) openBatch(reader *record.Reader, e record.Entry) (err error) {
	for _, limit := range []int{256 << 10, 2 << 20, inflatedBytesMax} {
		if err := c.claim.growTo(c.ctx, int64(pageBytes+len(e)+limit*3/2)); err != nil {
			return err
		}
		if err = reader.ResetEntry(e, limit); !errors.As(err, new(*record.TooLargeError)) {
			break
		}
	}
	return err
}

// runPart runs a request for a route that already holds a claim on Reports.
func (a *API) runPart(ctx context.Context, r Request) (any, error) {
	ctx, claim := newRequestClaim(ctx, a.node.Memory.PeerReports)
	defer claim.release()
	return a.run(ctx, r, claim)
}
