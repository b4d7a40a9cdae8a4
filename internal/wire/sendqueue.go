package wire

import (
	"errors"
	"net"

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

// heldBytes estimates what sending a response of a size holds, if it is not paced.
func (c *Conn) heldBytes(size int64, regions []placed) int64 {
	held := min(size, socketBytes)
	if c.stream != c.nc {
		return held + 2*min(size, tlsio.BatchMax)
	}
	var queued int64
	for _, p := range regions {
		if p.region.Len > copyRegionBytesMax && queued < socketBytes {
			queued += p.region.Len
			held += pinnedBytes
		}
	}
	return held
}

// prepareSend decides whether a response is paced.
func (c *Conn) prepareSend(size int64, regions []placed) error {
	if size <= copyRegionBytesMax || c.socket == nil {
		return nil
	}
	c.sending.use(c.server.limits.Memory.Fetches)
	held := c.heldBytes(size, regions)
	paced := !c.sending.claim.GrowWithinShare(held)
	if paced && c.fromNode(&c.request) { // paused consumers must not slow replication while memory is free
		paced = !c.sending.claim.GrowAtOnce(held)
	}
	if paced {
		c.sending.claim.Set(max(c.sending.claim.Bytes(), pacedBytes))
	}
	if paced == c.paced {
		return nil
	}
	c.paced = paced
	if paced {
		return limitUnsent(c.socket, pacedUnsentBytes)
	}
	return limitUnsent(c.socket, socketBytes)
}

// releaseSent frees the claim of earlier responses if the client has them. It is called when the next request arrives. An empty queue
// alone would not do: the socket of a client on the same host pins the same pages until the client reads.
func (c *Conn) releaseSent() {
	if c.sending.pool.Load() != nil && len(c.out) == 0 && !hasQueuedBytes(c.socket) {
		c.sending.release()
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
