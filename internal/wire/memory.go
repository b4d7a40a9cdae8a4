package wire

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/guard"
)

const (
	// freeFrameBytes is how much of a frame a connection reads without a claim. Heartbeats and most fetches therefore never wait,
	// and a client that only announces a frame holds nothing.
	freeFrameBytes = memory.BufferBytesMin
	// smallClass is the largest buffer class (64 KiB) of the frames that do not queue with the large ones.
	smallClass = 4
	// freeWorkBytes is what handling a request and sending its response may take without a claim.
	freeWorkBytes = 2 * responseBufferBytes
	// freeStateBytes is what HandlerState may take without a claim.
	freeStateBytes = 4 << 10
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
	if req.parseHeader(c.in.B[c.r+4:c.w], c.server.headerFlexibleFrom) == nil && c.fromNode(req) {
		return size, nil
	}
	budget := c.server.limits.Memory
	pool := budget.SmallRequests
	if c.hasLargeFrame() {
		pool = budget.Requests
	}
	return size, c.hold(&c.frame, pool, memory.BufferBytes(size))
}

func (c *Conn) hasLargeFrame() bool { return c.reserved > memory.ClassSize(smallClass) }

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
	if req := &c.request; c.hasLargeFrame() && c.later == nil {
		req.Body, req.clientID = nil, "" // they would keep the frame alive while the connection is idle
	}
	if c.reserved > 0 && c.r == c.w {
		c.releaseInput()
	}
	c.releaseFrame()
	c.work.release()
	c.parked.release()
}

// readable is the part of b that the next read may fill. Reading stops at the end of a large frame, so that its buffer is
// empty, and is released, once the frame is handled.
func (c *Conn) readable(b *memory.Buffer) []byte {
	if c.hasLargeFrame() {
		return b.B[c.w:min(len(b.B), c.r+c.reserved)]
	}
	return b.B[c.w:]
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

// ReserveAbout is Reserve for an estimate, which may delay a request but is no reason to refuse it.
func (r *Request) ReserveAbout(bytes int64) error {
	if r.Conn == nil {
		return nil
	}
	return r.Reserve(min(bytes, r.Conn.server.limits.Memory.ClaimMax()))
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
	c.parked.release()
}

// park moves the memory of a request out of the pools that others wait for, and reports whether there was room for that.
func (c *Conn) park() bool {
	if !c.holdsMemory() {
		return true
	}
	c.parked.use(c.server.limits.Memory.Fetches)
	if c.parked.claim.TryGrowTo(c.parked.claim.Bytes()+c.frame.claim.Bytes()+c.work.claim.Bytes()) != nil {
		return false
	}
	c.frame.release()
	c.work.release()
	return true
}

// ClaimState reports whether HandlerState may have a size, and if so counts that until the next call or the end of the connection.
func (c *Conn) ClaimState(bytes int64) bool {
	if bytes <= freeStateBytes {
		c.state.release()
		return true
	}
	c.state.use(c.server.limits.Memory.Fetches)
	if !c.state.claim.GrowAtOnce(bytes) {
		return false
	}
	c.state.claim.Set(bytes)
	return true
}

// crowdedPollMax is how long a request may wait for records while it holds memory that others need.
const crowdedPollMax = 100 * time.Millisecond

// Poll returns how long a request may wait for records, whether from producers or from a remote store.
func (r *Request) Poll(wanted time.Duration) time.Duration {
	if r.Conn == nil || r.Conn.park() {
		return wanted
	}
	return min(wanted, crowdedPollMax)
}

// starvesOthers reports whether a client has stalled with memory that others lack. keeps I10
func (c *Conn) starvesOthers(phase int32, stalledFor time.Duration) bool {
	clientsTurn := phase == reading || phase == writing
	if !clientsTurn || stalledFor <= memory.Patience {
		return false
	}
	sockets := c.sending.pool.Load()
	return c.frame.scarce() || c.work.scarce() || (sockets != nil && sockets.Overdrawn() && hasQueuedBytes(c.socket))
}

func (c *Conn) holdsMemory() bool { return c.frame.pool.Load() != nil || c.work.pool.Load() != nil }
