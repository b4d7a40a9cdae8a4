package replica

import (
	"context"

	"github.com/quire-log/quire/internal/base/memory"
)

// responseBytesMin is what a fetcher may ask for however many fetchers there are.
const responseBytesMin = 1 << 20

// responseMaxBytes divides the memory for replication among the fetchers, so that they seldom wait for each other.
func (m *Manager) responseMaxBytes() int32 {
	o := &m.o.Fetch
	if o.Memory == nil {
		return o.ResponseMaxBytes
	}
	each := o.Memory.Replication.Share() / max(m.runningFetchers.Load(), 1)
	return int32(min(int64(o.ResponseMaxBytes), max(each, responseBytesMin)))
}

// A responseBuffer holds a fetcher's response until its records are appended. So a fetcher that has caught up holds no memory.
type responseBuffer struct {
	budget *memory.Budget
	claim  memory.Claim
	buffer *memory.Buffer
}

// take waits for the memory of a response. It refuses no size, because a follower must copy what its leader has accepted.
func (r *responseBuffer) take(ctx context.Context, size int) ([]byte, error) {
	r.release()
	r.claim = r.budget.Replication.Claim()
	if err := r.claim.GrowTo(ctx, min(memory.BufferBytes(size), r.budget.ClaimMax())); err != nil {
		return nil, err
	}
	r.buffer = memory.GetBuffer(size)
	return r.buffer.B[:size], nil
}

func (r *responseBuffer) release() {
	memory.PutBuffer(r.buffer)
	r.buffer = nil
	r.claim.Release()
}

// A sizedConnection is a connection that has buffers, unlike those of the deterministic test.
type sizedConnection interface {
	ReadLargeResponsesInto(take func(ctx context.Context, size int) ([]byte, error))
}

// sizeBuffers prepares a new connection.
func (f *fetcher) sizeBuffers() {
	o := &f.m.o.Fetch
	conn, ok := f.conn.(sizedConnection)
	if !ok || o.Memory == nil {
		return
	}
	f.response.budget = o.Memory
	conn.ReadLargeResponsesInto(func(ctx context.Context, size int) ([]byte, error) {
		f.awaitsMemory.Store(true)
		defer f.awaitsMemory.Store(false)
		f.link.rest()
		defer f.link.noteBytes()
		return f.response.take(ctx, size)
	})
}
