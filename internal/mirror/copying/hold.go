package copying

import (
	"bytes"
	"time"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// A transaction's markers reach the fetchers at different times. If the source were lost in between, a failover would abort a part of a
// committed transaction. So with a source that can pause commits, markers wait in memory until all batches below a cut are there too.
// Writing them then needs only the target. keeps I6

const (
	// Beyond these limits, markers are written without a cut, until the copy has reached one again.
	heldBytesMax = 16 << 20
	HoldMax      = 30 * time.Second
)

type hold struct {
	possible bool // the source can pause commits, and a task takes cuts
	on       bool
	bytes    int
	since    time.Time // when bytes rose above 0, or a cut was last reached
	whole    bool      // see I6
}

// enqueue passes batches to the writer, or holds them. mu is held, as for all functions of this file.
func (c *Copier) enqueue(s *stream, batches []byte) {
	free := 0
	for e := range transfer.Entries(batches) {
		end, isMarker := int64(e.LastOffset())+1, e.Batch().IsControl()
		if e.Batch().IsTransactional() {
			s.p.topic.stored.Transactions = true
		}
		if len(s.held) > 0 || (isMarker && c.hold.on && end > s.p.released) {
			break
		}
		if isMarker {
			s.p.markersEnd = end
			c.needCut()
		}
		free += len(e)
	}
	if free > 0 {
		s.queue = append(s.queue, batches[:free])
		c.queuedBytes += free
		s.schedule()
	}
	if free == len(batches) {
		return
	}
	if c.hold.bytes == 0 {
		c.hold.since = time.Now()
	}
	s.held = append(s.held, bytes.Clone(batches[free:])) // so that it does not keep the written part in memory
	c.hold.bytes += len(batches) - free
	mirror.Signal(c.cutDue)
	if c.hold.bytes > heldBytesMax {
		c.release(false)
	}
}

// needCut notes that I6 may no longer hold.
func (c *Copier) needCut() {
	c.hold.whole = false
	if c.hold.possible {
		mirror.Signal(c.cutDue)
	}
}

func (c *Copier) takeHeld(s *stream) [][]byte {
	held := s.held
	for _, batches := range held {
		c.hold.bytes -= len(batches)
	}
	s.held = nil
	return held
}

// release queues the held batches that each partition's released offset allows, or all unless keepHolding.
func (c *Copier) release(keepHolding bool) {
	c.hold.on, c.hold.since = keepHolding, time.Now()
	for p := range c.partitions {
		if p.stream != nil {
			for _, batches := range c.takeHeld(p.stream) {
				c.enqueue(p.stream, batches)
			}
		}
	}
}

// limitHold is called while the source answers. A partition that is offline there must not stop the others for ever.
func (c *Copier) limitHold() {
	if c.hold.bytes > 0 && time.Since(c.hold.since) > HoldMax {
		c.release(false)
	}
}
