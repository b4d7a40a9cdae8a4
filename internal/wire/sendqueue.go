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

// heldBytes estimates what a response holds if it is not paced, and reports whether it pins pages. A shorter send queue would not
// lower that, because the receive buffer of a client on the same host pins the same pages.
func (c *Conn) heldBytes(size int64, regions []placed) (held int64, pins bool) {
	held = min(size, socketBytes)
	if c.stream != c.nc {
		return held + 2*min(size, tlsio.BatchMax), false
	}
	var queued int64
	for _, p := range regions {
		if p.region.Len > copyRegionBytesMax && queued < socketBytes {
			queued += p.region.Len
			held += pinnedBytes
		}
	}
	return held, queued > 0
}

// prepareSend decides whether a response is paced.
func (c *Conn) prepareSend(size int64, regions []placed) error {
	if size <= copyRegionBytesMax || c.socket == nil {
		return nil
	}
	paced := c.claimSend(size, regions)
	if paced == c.paced {
		return nil
	}
	c.paced = paced
	if paced {
		return limitUnsent(c.socket, pacedUnsentBytes)
	}
	return limitUnsent(c.socket, socketBytes)
}

func (c *Conn) claimSend(size int64, regions []placed) (paced bool) {
	held, pins := c.heldBytes(size, regions)
	q := &c.sending
	q.mu.Lock()
	defer q.mu.Unlock()
	q.use(c.server.limits.Memory.Fetches)
	// Paused consumers must not slow replication while memory is free.
	if q.claim.GrowWithinShare(held) || (c.fromNode(&c.request) && q.claim.GrowAtOnce(held)) {
		q.pins = q.pins || pins
		return false
	}
	q.claim.Set(max(q.claim.Bytes(), pacedBytes))
	return true
}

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
