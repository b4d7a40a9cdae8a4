package replica_test

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// The promise of a durable topic holds for each replica by itself: it keeps what it has acknowledged through any crash, and does not
// get back what it has truncated. The checks of the whole partition would miss one replica's loss, because the best log is elected.

// A durableModel is what one replica of a durable topic must have, and must not have.
type durableModel struct {
	// acknowledged has the batches that were below its fetch offset, its high watermark, the limit of acks=1 or the end that it
	// described in an election, each with the index of the image that the broker had then.
	acknowledged map[batch]int
	truncated    []batch
	// checkedSafeEnd is the last SafeEnd that was compared with the disk.
	checkedSafeEnd storage.Offset
}

// acknowledge notes that h has vouched for the batches below end.
func (c *cluster) acknowledge(h *host, batches []batch, end storage.Offset) {
	if !c.flushes {
		return
	}
	if h.acknowledged == nil {
		h.acknowledged = map[batch]int{}
	}
	if safe := h.process.partition().Log().SafeEnd(); safe != h.checkedSafeEnd && !h.powerIsGone() {
		h.checkSynced(batches, safe)
		h.checkedSafeEnd = safe
	}
	for _, b := range batches {
		if b.last < end {
			h.acknowledged[b] = h.process.applied - 1
		}
	}
}

// noteFetchRequest is called when a loop of p has sent m.
func (c *cluster) noteFetchRequest(p *process, m *call) {
	req, isFetch := m.req.(*kmsg.FetchRequest)
	h := c.hosts[p.id-1]
	if isFetch && len(req.Topics) > 0 && h.process == p {
		c.noteStatedEnd(h, storage.Offset(req.Topics[0].Partitions[0].FetchOffset))
	}
}

// noteStatedEnd is called when h tells its leader or the controller where its log ends.
func (c *cluster) noteStatedEnd(h *host, end storage.Offset) {
	if c.flushes && h.serves() && !h.powerIsGone() {
		batches := readBatches(h.process.partition().Log())
		h.checkSynced(batches, end)
		c.acknowledge(h, batches, end)
	}
}

// checkSynced checks a promise when it is made: the disk has synced the last batch below end. A later power cut would notice an early
// promise only if it came before the fsync.
func (h *host) checkSynced(batches []batch, end storage.Offset) {
	for _, b := range slices.Backward(batches) {
		if b.last >= end {
			continue
		}
		const magic = 2
		header := binary.BigEndian.AppendUint32(append(binary.BigEndian.AppendUint32(nil, uint32(b.epoch)), magic), b.crc)
		synced, err := storagetest.IsSynced(h.disk, "data", header)
		if must(err); !synced {
			violated("the durable replica of broker %d vouches for offset %d, which its disk has not synced", h.id, b.last)
		}
		return
	}
}

// noteFetchResponse is called before h handles the answer to m. A leader may tell it to drop batches, or send them again.
func (h *host) noteFetchResponse(m *call) {
	resp, isFetch := m.resp.(*kmsg.FetchResponse)
	if !isFetch || m.err != nil || len(resp.Topics) == 0 {
		return
	}
	answer := resp.Topics[0].Partitions[0]
	common := answer.DivergingEpoch
	for b := range h.acknowledged {
		diverges := common.EndOffset >= 0 && (int64(b.last) >= common.EndOffset || int32(b.epoch) > common.Epoch)
		if diverges || answer.ErrorCode == kerr.OffsetOutOfRange.Code {
			delete(h.acknowledged, b)
		}
	}
	for rest := answer.RecordBatches; len(h.truncated) > 0; {
		sent, err := record.FirstBatch(rest)
		if err != nil {
			return
		}
		h.truncated = slices.DeleteFunc(h.truncated, func(b batch) bool { return b == summarize(sent) })
		rest = rest[len(sent):]
	}
}

// noteTruncated compares the batches of a log with those that it had at the last check.
func (c *cluster) noteTruncated(h *host, before []batch) {
	for _, b := range before {
		if c.flushes && b.last >= h.start && !slices.Contains(h.batches, b) {
			h.truncated = append(h.truncated, b)
		}
	}
}

// checkDurable checks the batches that a replica has now.
func (c *cluster) checkDurable(h *host, batches []batch) {
	lost := storage.Offset(-1)
	for b, since := range h.acknowledged {
		if b.last < c.deletedTo || slices.Contains(batches, b) || c.mayHaveDiscarded(h, since) {
			continue
		}
		if lost < 0 || b.first < lost {
			lost = b.first
		}
	}
	if lost >= 0 {
		violated("the durable replica of broker %d has lost offset %d, which it had acknowledged", h.id, lost)
	}
	for _, b := range h.truncated {
		if slices.Contains(batches, b) {
			violated("the durable replica of broker %d has offset %d again, which it had truncated", h.id, b.first)
		}
	}
}

// mayHaveDiscarded reports whether a reassignment has allowed h to remove its log, in an image from that index on.
func (c *cluster) mayHaveDiscarded(h *host, since int) bool {
	return slices.ContainsFunc(c.images[since:], func(img *metadata.Image) bool {
		return !slices.Contains(metaIn(img).Replicas, h.id)
	})
}

// blackout cuts the power of all brokers while they replicate a durable topic. Some were killed just before, and have found writes in
// the page cache. Others are in the middle of a disk operation.
func (c *cluster) blackout(first *host, arg uint32) {
	if !c.flushes {
		return
	}
	r := rand.New(rand.NewPCG(uint64(arg), 7))
	work := func() {
		c.writeAsLeader(r.IntN(3), r)
		for range r.IntN(12) {
			if p := c.hosts[r.IntN(len(c.hosts))].process; p != nil {
				c.hop(p, p.fetchLoop())
				c.afterStep()
			}
		}
	}
	if leader := c.meta().Leader; leader > 0 && r.IntN(2) == 0 {
		c.toggleSlowJournal(c.hosts[leader-1], 0)
	}
	work()
	for _, h := range c.hosts {
		switch r.IntN(4) {
		case 0:
			c.kill(h, 0)
		case 1:
			c.kill(h, 0)
			c.start(h)
			c.unfence(h)
			c.publish()
		case 2:
			c.cutPowerSoon(h, r.Uint32())
		}
		c.afterStep()
	}
	work()
	c.cutAllPower(first, r.Uint32())
}
