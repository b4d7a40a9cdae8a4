package wire

import (
	"cmp"
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
)

// pipelineMax limits the deferred responses of a connection. At the limit it reads no more requests.
const pipelineMax = 32

// Deferred responds with what wait returns, which must be a Stream without regions, or a Close. Meanwhile the connection handles further requests
// of Pipelined APIs. wait is called exactly once, on another goroutine and in request order, and must not use the Request.
func Deferred(wait func(ctx context.Context) Response) Response {
	return Response{kind: kindDeferred, wait: wait}
}

// A pipeline is the ordered queue of a connection's deferred responses. While it is not empty a goroutine sends them, and the
// connection's own goroutine writes nothing. keeps I1
type pipeline struct {
	queue   chan deferred
	pending atomic.Int32 // queued or being sent
	sender  sync.WaitGroup
}

type deferred struct {
	wait          func(context.Context) Response
	correlationID int32
	key           int16
	flexible      bool
}

// enqueue sends the buffered responses and queues a deferred one.
func (c *Conn) enqueue(req *Request, wait func(context.Context) Response) {
	c.flushBeforeWait()
	if c.pipeline == nil {
		c.pipeline = &pipeline{queue: make(chan deferred, pipelineMax-2)} // one more is being sent, and one is waiting here
	}
	p := c.pipeline
	p.queue <- deferred{wait, req.CorrelationID, req.Key, req.flexible}
	if p.pending.Add(1) > 1 {
		return
	}
	p.sender.Go(func() {
		for more := true; more; more = p.pending.Add(-1) > 0 {
			if err := c.sendDeferred(<-p.queue); err != nil {
				c.cancel()
				c.nc.Close() // no later response may take this one's place
			}
		}
	})
}

// drain waits until all deferred responses are sent.
func (c *Conn) drain() {
	if p := c.pipeline; p != nil {
		if p.pending.Load() > 0 {
			c.enter(waiting) // the sweeper ends the wait if the client is gone
		}
		p.sender.Wait()
	}
}

func (c *Conn) sendDeferred(d deferred) error {
	resp := d.wait(c.ctx)
	defer resp.done()
	if resp.kind != kindStream || len(resp.body.regions) > 0 {
		return cmp.Or(resp.reason, errSend)
	}
	buf := memory.GetBuffer(len(resp.body.Buf) + 16)
	defer memory.PutBuffer(buf)
	out := append(appendResponseHeader(buf.B[:4], d.correlationID, d.key, d.flexible), resp.body.Buf...)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	// The sweeper watches only the connection's own goroutine, so this write needs a deadline.
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.server.limits.IdleMax)); err != nil {
		return err
	}
	_, err := c.stream.Write(out)
	return cmp.Or(err, c.nc.SetWriteDeadline(time.Time{}))
}
