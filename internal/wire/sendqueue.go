package wire

import (
	"errors"
	"net"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/security/tlsio"
)

// A socket holds megabytes of a response until the client reads them, and a consumer that pauses does not. The kernel can reclaim
// neither those bytes nor the pages that sendfile has pinned. So a response pins pages, or fills its socket, only if the pool Fetches has
// room for that. Otherwise it is paced: it is copied in small steps, and the socket takes more only when it has sent nearly all.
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

// A sendWay is how a response reaches its socket. Each takes less memory than the one before it, and more CPU time.
type sendWay uint8

const (
	spliced sendWay = iota // its large regions are sent with sendfile
	copied                 // in full TLS batches
	paced
)

// pinnedBy estimates what sendfile pins beyond the bytes of a response. A shorter send queue would not lower that, because the receive
// buffer of a client on the same host pins the same pages.
func pinnedBy(regions []placed) (pinned int64) {
	var queued int64
	for _, p := range regions {
		if p.region.Len > copyRegionBytesMax && queued < socketBytes {
			queued += p.region.Len
			pinned += pinnedBytes
		}
	}
	return pinned
}

// prepareSend chooses the way of a response.
func (c *Conn) prepareSend(size int64, regions []placed) error {
	if size <= copyRegionBytesMax || c.socket == nil {
		return nil
	}
	wasPaced := c.way == paced
	c.way = c.claimSend(size, regions)
	switch {
	case c.way == paced && !wasPaced:
		return limitUnsent(c.socket, pacedUnsentBytes)
	case c.way != paced && wasPaced:
		return limitUnsent(c.socket, socketBytes)
	}
	return nil
}

// claimSend claims the memory of the fastest way for which the pool has room.
func (c *Conn) claimSend(size int64, regions []placed) sendWay {
	q := &c.sending
	q.mu.Lock()
	defer q.mu.Unlock()
	q.use(c.server.limits.Memory.Fetches)
	grow := func(bytes int64) bool {
		// Paused consumers must not slow replication while memory is free.
		return q.claim.GrowWithinShare(bytes) || (c.fromNode(&c.request) && q.claim.GrowAtOnce(bytes))
	}
	queued := min(size, socketBytes)
	if pinned := pinnedBy(regions); c.stream == c.nc && grow(queued+pinned) {
		q.pins = q.pins || pinned > 0
		return spliced
	}
	if grow(queued + 2*min(size, tlsio.BatchMax)) {
		return copied
	}
	q.claim.Set(max(q.claim.Bytes(), pacedBytes))
	return paced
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
