package wire

import (
	"errors"
	"net"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/security/tlsio"
)

// A socket holds megabytes of a response until the client reads them, and a consumer that pauses does not. The kernel can reclaim
// neither those bytes nor the pages that sendfile has pinned. So a response fills its socket only if the pool Fetches has room.
// Otherwise it is paced: it is copied in small steps, and the socket takes more only when it has sent nearly all.
// That does not limit the bytes in flight, so a distant client is as fast either way. keeps I11
const (
	// socketBytes is the size to which Linux lets a send buffer grow by default.
	socketBytes = 4 << 20
	// pinnedBytes is about what a region pins beyond its length. The page cache has pages of up to 2 MiB.
	pinnedBytes = 1 << 20
	// queuedRegionsMax is how many regions a socket takes at a time, if a full socket would pin much of the pool.
	queuedRegionsMax = 8

	pacedStepBytes   = 32 << 10
	pacedUnsentBytes = 16 << 10
	// pacedBytes is about what a paced response holds: a step, the unsent bytes, and a packet that the kernel is filling.
	pacedBytes = 96 << 10
)

// A sendQueue is the claim on what a socket holds of responses.
type sendQueue struct {
	mu lock.Mutex // guards the claim and pins, because the sweeper releases them too
	holding
	pins bool // a response has used sendfile
}

// A sendPlan says how a response is sent, and estimates what that holds.
type sendPlan struct {
	unsentMax int // the socket takes no more while it has this many bytes that are not in flight
	regions   int // how many of them sendfile has in the socket at a time
	held      int64
}

// planSend returns the plan for a response of a size that is not paced. Small regions pin far more than their length. A shorter queue
// lets many such responses use sendfile, where a few would otherwise take the whole share of the pool.
func (c *Conn) planSend(size int64, regions []placed, share int64) sendPlan {
	if c.stream != c.nc {
		return sendPlan{unsentMax: socketBytes, held: min(size, socketBytes) + 2*min(size, tlsio.BatchMax)}
	}
	plan := planQueue(size, regions, socketBytes)
	for plan.regions > queuedRegionsMax && plan.held > share/16 {
		plan = planQueue(size, regions, plan.unsentMax/2)
	}
	return plan
}

func planQueue(size int64, regions []placed, unsentMax int) sendPlan {
	plan := sendPlan{unsentMax: unsentMax, held: min(size, int64(unsentMax))}
	var queued int64
	for _, p := range regions {
		if p.region.Len > copyRegionBytesMax && queued < int64(unsentMax) {
			queued += p.region.Len
			plan.regions++
			plan.held += pinnedBytes
		}
	}
	return plan
}

// prepareSend decides whether a response is paced, and how much of it the socket takes at a time.
func (c *Conn) prepareSend(size int64, regions []placed) error {
	if size <= copyRegionBytesMax || c.socket == nil {
		return nil
	}
	unsentMax := c.claimSend(size, regions)
	if unsentMax == c.unsentMax {
		return nil
	}
	c.unsentMax = unsentMax
	return limitUnsent(c.socket, unsentMax)
}

func (c *Conn) claimSend(size int64, regions []placed) (unsentMax int) {
	q, pool := &c.sending, c.server.limits.Memory.Fetches
	plan := c.planSend(size, regions, pool.Share())
	q.mu.Lock()
	defer q.mu.Unlock()
	q.use(pool)
	// Paused consumers must not slow replication while memory is free.
	if q.claim.GrowWithinShare(plan.held) || (c.fromNode(&c.request) && q.claim.GrowAtOnce(plan.held)) {
		q.pins = q.pins || plan.regions > 0
		return plan.unsentMax
	}
	q.claim.Set(max(q.claim.Bytes(), pacedBytes))
	return pacedUnsentBytes
}

func (c *Conn) paced() bool { return c.unsentMax == pacedUnsentBytes }

func (q *sendQueue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.holding.release()
	q.pins = false
}

// releaseSent frees the claim of earlier responses if the client has them. It is called when the next request arrives. An empty queue
// alone would not do: the socket of a client on the same host pins the same pages until the client reads.
func (c *Conn) releaseSent() {
	if c.sending.pool.Load() != nil && len(c.out) == 0 && !hasQueuedBytes(c.socket) {
		c.sending.release()
	}
}

// releaseIdle is releaseSent for the sweeper, and a client that sends no next request. Bytes that were copied cost this node nothing
// once they have arrived. The claim on pinned pages stays; a client's is within the pool's share, so it gets nobody disconnected.
func (c *Conn) releaseIdle() {
	q := &c.sending
	if q.pool.Load() == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.pins && c.phase.Load() == reading && !hasQueuedBytes(c.socket) { // a connection reads only when it has written everything
		q.holding.release()
	}
}

// abort closes the connection of a client that has stalled. After an ordinary close, the kernel would keep what is queued for it.
func (c *Conn) abort() {
	var err error
	if tcp, ok := c.nc.(*net.TCPConn); ok && c.socket != nil && hasQueuedBytes(c.socket) {
		err = tcp.SetLinger(0)
	}
	if err = errors.Join(err, c.nc.Close()); err != nil && !errors.Is(err, net.ErrClosed) {
		c.server.faults.report("failed to close a connection", "client", c.nc.RemoteAddr(), "error", err)
	}
}
