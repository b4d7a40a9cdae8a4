package wire

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/security/tlsio"
)

const (
	// freeFrameBytes is how much of a frame a connection reads without a claim. Heartbeats and most fetches therefore never wait,
	// and a client that only announces a frame holds nothing.
	freeFrameBytes = 1<<classMin + classSlack
	// smallClass is the largest buffer class (64 KiB) of the frames that do not queue with the large ones.
	smallClass = 4
	// freeWorkBytes is what handling a request and sending its response may take without a claim.
	freeWorkBytes = 2 * responseBufferBytes
	// entryBytes is about what an array element of a request takes, decoded and with its part of the response.
	entryBytes = 256
)

// A holding is a connection's claim on a pool, which the sweeper can see.
type holding struct {
	claim memory.Claim
	pool  atomic.Pointer[memory.Pool] // nil while the claim is empty
}

func (h *holding) scarce() bool {
	pool := h.pool.Load()
	return pool != nil && pool.Scarce()
}

func (h *holding) release() {
	if h.pool.Load() != nil {
		h.claim.Release()
		h.pool.Store(nil)
	}
}

// use prepares the holding for a claim on a pool.
func (h *holding) use(pool *memory.Pool) {
	if h.pool.Load() == nil {
		h.claim = pool.Claim()
		h.pool.Store(pool)
	}
}

// hold waits until h has bytes of a pool.
func (c *Conn) hold(h *holding, pool *memory.Pool, bytes int64) error {
	phase := c.phase.Swap(queued)
	h.use(pool)
	err := h.claim.GrowTo(c.ctx, bytes)
	guard.NoteMemoryRefusal(c.ctx, c.server.faults.log, err)
	c.heldSince.Store(int64(c.server.clock()))
	c.enter(phase)
	return err
}

// fromNode reports whether another node of the cluster sent a request. keeps I9
func (c *Conn) fromNode(req *Request) bool {
	isNode := c.server.limits.IsNode
	return isNode != nil && isNode(req)
}

// reserveFrame returns how much of an incomplete frame of size bytes may be buffered. Once the free part has arrived, it waits for
// the memory of the whole frame.
func (c *Conn) reserveFrame(size int) (allowed int, _ error) {
	if size <= freeFrameBytes || c.reserved > 0 {
		return size, nil
	}
	if c.w-c.r < freeFrameBytes {
		return freeFrameBytes, nil
	}
	c.reserved = size

	req := &c.request
	req.Conn = c
	if req.parseHeader(c.in.b[c.r+4:c.w], c.server.headerFlexibleFrom) == nil && c.fromNode(req) {
		return size, nil
	}
	budget := c.server.limits.Memory
	pool := budget.SmallRequests
	if c.hasLargeFrame() {
		pool = budget.Requests
	}
	buffered := min(int64(classSize(classFor(size))), budget.ClaimMax()) // rounding up is no reason to refuse it
	return size, c.hold(&c.frame, pool, max(int64(size), buffered))
}

func (c *Conn) hasLargeFrame() bool { return c.reserved > classSize(smallClass) }

// releaseFrame returns what reserveFrame took.
func (c *Conn) releaseFrame() {
	if c.hasLargeFrame() || c.frame.scarce() {
		c.class = 0 // the next frame waits for its memory in the smallest buffer
	}
	c.frame.release()
	c.reserved = 0
}

// releaseRequest returns the memory of a request that has been handled.
func (c *Conn) releaseRequest() {
	if c.reserved > 0 && c.r == c.w {
		c.releaseInput()
	}
	c.releaseFrame()
	c.work.release()
	c.optional.release()
}

// readable is the part of b that the next read may fill. Reading stops at the end of a large frame, so that its buffer is
// empty, and is released, once the frame is handled.
func (c *Conn) readable(b *buffer) []byte {
	if c.hasLargeFrame() {
		return b.b[c.w:min(len(b.b), c.r+c.reserved)]
	}
	return b.b[c.w:]
}

// Reserve waits until the request may use bytes in all, until its response is sent. A handler calls it before it builds a response
// that can be much larger than the request, and may call it again with a larger total. It must hold no lock.
func (r *Request) Reserve(bytes int64) error {
	c := r.Conn
	if bytes <= freeWorkBytes || c == nil || bytes <= c.work.claim.Bytes() || c.fromNode(r) {
		return nil
	}
	c.flushBeforeWait() // keeps I5
	return c.hold(&c.work, c.server.limits.Memory.Responses, bytes)
}

// reserveEntries reserves the memory that decoding takes, which can be eighty times the size of the body.
func (r *Request) reserveEntries() error {
	if len(r.Body) <= freeWorkBytes/entryBytes {
		return nil
	}
	return panics.Contain(func() error {
		p := r.Reader()
		return r.Reserve(int64(cachedSchema(r.Key, r.Version).count(&p)) * entryBytes)
	})
}

// holdResponse replaces the request's estimate by the bytes that stay in memory until the client has read them.
func (c *Conn) holdResponse(bytes int64) {
	if bytes <= freeWorkBytes || c.fromNode(&c.request) {
		c.work.release()
		return
	}
	c.work.use(c.server.limits.Memory.Responses)
	c.work.claim.Set(bytes)
	c.heldSince.Store(int64(c.server.clock()))
}

// holdOptional adds to the connection's claim on the pool Fetches, if that has room.
func (c *Conn) holdOptional(bytes int64) bool {
	c.optional.use(c.server.limits.Memory.Fetches)
	return c.optional.claim.TryGrowTo(c.optional.claim.Bytes()+bytes) == nil
}

// crowdedPollMax is how long a request may wait for records while it holds memory that others need.
const crowdedPollMax = 100 * time.Millisecond

// Poll moves the memory of a request out of the pools that others wait for, and returns how long it may then wait for records.
func (r *Request) Poll(wanted time.Duration) time.Duration {
	c := r.Conn
	if c == nil || !c.holdsMemory() {
		return wanted
	}
	if !c.holdOptional(c.frame.claim.Bytes() + c.work.claim.Bytes()) {
		return min(wanted, crowdedPollMax)
	}
	c.frame.release()
	c.work.release()
	return wanted
}

// tlsBatchBytes returns how much of a body is encrypted at once. A large batch needs two buffers until the client has read all.
func (c *Conn) tlsBatchBytes(b *Body) int {
	bytes := 2 * min(b.size, tlsio.BatchMax)
	if c.stream == c.nc || bytes <= freeWorkBytes || c.fromNode(&c.request) || c.holdOptional(bytes) {
		return tlsio.BatchMax
	}
	return tlsio.RecordMax
}

// starvesOthers reports whether the client has kept scarce memory for too long. keeps I10
func (c *Conn) starvesOthers(phase int32, stalledFor time.Duration) bool {
	if phase == queued || phase == handling { // the server is the one that takes time
		return false
	}
	heldFor := c.server.clock() - time.Duration(c.heldSince.Load())
	tooLong := stalledFor > memory.Patience || heldFor > memory.HoldMax
	return tooLong && (c.frame.scarce() || c.work.scarce())
}

func (c *Conn) holdsMemory() bool { return c.frame.pool.Load() != nil || c.work.pool.Load() != nil }
