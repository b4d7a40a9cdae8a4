package replica_test

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// A model is what the cluster has promised so far.
type model struct {
	committed []batch // by offset: what any broker has had below its high watermark, or has acknowledged
	deletedTo storage.Offset
	written   map[[2]int64]batch // by leader epoch and base offset
	waiting   []write
	checks    int
	mayLose   bool // the faults have exceeded what min.insync.replicas covers
	forced    bool // an operator has asked for an unclean election
	// everCommittedTo is the highest offset that a high watermark has reached, in any history of the partition.
	everCommittedTo storage.Offset
	deletedKeys     []deletedKey
	promise
}

type hostModel struct {
	// suspect: the controller may take the replica for incomplete. damaged: it may really have lost records.
	// Both last until it is in sync again.
	suspect, damaged bool
	erased           bool // its log, or committed records that it had flushed, were removed
	restarted        bool // it has registered since it was erased
	unseen           bool // it changed in the step that the power cut ended, so its log is known only after the next start
	rolledBack       bool // its disk was, and it has not been in sync since
	cutAhead         bool // the power goes during one of its next disk operations

	log           *storage.Log // batches is of this log, and these offsets
	start, end    storage.Offset
	lastEpoch     storage.Epoch
	batches       []batch
	led           *replica.Partition // at the last check, up to highWatermark
	highWatermark storage.Offset

	durableModel
}

// erase notes that only these batches are left of a stopped broker's log.
func (h *hostModel) erase(left []batch, end storage.Offset) {
	h.erased, h.restarted, h.batches, h.end = true, false, left, end
	h.durableModel = durableModel{}
}

type batch struct {
	first, last storage.Offset
	epoch       storage.Epoch
	crc         uint32

	producerID    int64
	lastSequence  int32
	transactional bool
	control       bool
}

// A write waits for its acks=all response.
type write struct {
	process   *process
	partition *replica.Partition
	batch     batch
	due       int // the check from which on it looks: its goroutine may be slow to wake
}

func summarize(b record.Batch) batch {
	return batch{b.BaseOffset(), b.LastOffset(), b.LeaderEpoch(), record.Entry(b).CRC(), b.ProducerID(), b.LastSequence(), b.IsTransactional(), b.IsControl()}
}

// isModelled is false for a batch that the cleaner may remove or has emptied, and for one with a damaged header.
func isModelled(b record.Batch) bool {
	return b.Count() > 0 && !bytes.Contains(b, []byte(supersededKey)) && b.LeaderEpoch() < impossibleEpoch
}

func violated(format string, args ...any) { panic("SAFETY: " + fmt.Sprintf(format, args...)) }

// risk reports whether a fault may hit h. Records are safe while none were lost anywhere, or while fewer replicas than
// min.insync.replicas are suspect (KIP-966). Only a reckless history goes beyond that.
func (c *cluster) risk(h *host, losesRecords bool) bool {
	suspects, damage := 0, losesRecords
	for _, other := range c.hosts {
		if damage = damage || other.damaged; other.suspect || other == h {
			suspects++
		}
	}
	if damage && (!c.elr || suspects >= min(c.minISR, len(c.meta().Replicas))) {
		if !c.reckless {
			return false
		}
		c.mayLose = true
	}
	h.suspect, h.damaged = true, h.damaged || losesRecords
	return true
}

// noteMetadata looks at each decision of the controller.
func (c *cluster) noteMetadata(before *metadata.Image) {
	was, now := metaIn(before), c.meta()
	if c.noteRules(was); was == nil {
		return
	}
	defer c.noteMembers(was, now)
	if own := c.checkBalancer(before); !own && len(now.Replicas) < len(was.Replicas) && len(now.ISR)+len(now.ELR) < c.minISR {
		c.mayLose = true // as in Kafka, a reassignment may end with fewer complete replicas than min.insync.replicas
	}
	for _, h := range c.hosts {
		if slices.Contains(was.Replicas, h.id) && !slices.Contains(now.Replicas, h.id) {
			c.forgetMovedAway(h)
		}
	}
	defer func() {
		for _, h := range c.hosts { // a new member has copied what its leader has
			h.erased = h.erased && (slices.Contains(was.ISR, h.id) && now.Leader != h.id || !slices.Contains(now.ISR, h.id) || !h.restarted)
		}
	}()
	if now.LeaderEpoch == was.LeaderEpoch {
		return
	}
	if c.noteElection(was, now); now.Leader < 0 {
		return
	}
	leader := c.hosts[now.Leader-1]
	if b := c.Image().Broker(leader.id); !b.Active() {
		violated("broker %d is elected although it is fenced", leader.id)
	}
	if !leader.erased || leader.process == nil || was.Leader >= 0 || c.forced || c.Image().ComparesLogs(now.Replicas) {
		return
	}
	for _, h := range c.hosts {
		end := h.end
		// A truncation that failed half-way may have cut the log since it was last observed.
		if part := h.process.partition(); part != nil && part.CheckReplica(-1) == nil {
			end = min(end, part.Log().EndOffset())
		}
		if len(h.batches) > 0 && end > leader.end && !h.damaged && !h.unseen && slices.Contains(now.Replicas, h.id) && slices.Contains(was.Replicas, h.id) {
			violated("replica I9: broker %d is elected with a log that lost records, and broker %d has more", leader.id, h.id)
		}
	}
}

// check runs after each step.
func (c *cluster) check() {
	for _, h := range c.hosts {
		c.observe(h)
	}
	c.checks++
	c.waiting = slices.DeleteFunc(c.waiting, func(w write) bool {
		if c.checks < w.due {
			return w.process.ended
		}
		done, err := w.partition.Committed(w.batch.epoch, w.batch.last+1)
		if done {
			c.notePromise(w.batch, w.partition)
		}
		return done || err != nil || w.process.ended
	})
	m := c.meta()
	for _, h := range c.hosts {
		part, inSync := h.process.partition(), slices.Contains(m.ISR, h.id)
		leads := part != nil && part.CheckLeader(m.LeaderEpoch) == nil
		c.checkFsyncMark(h)
		if leads {
			c.checkLimits(h)
		}
		missing := c.firstMissing(h)
		if missing >= 0 && !c.mayLose && (leads || !h.damaged && !h.unseen && (inSync || slices.Contains(m.ELR, h.id))) {
			violated("controller I6: broker %d leads or may be elected, and lacks the committed offset %d", h.id, missing)
		}
		if inSync && part != nil && part.Metadata() == m && part.CheckReplica(-1) == nil && m.Leader > 0 &&
			!h.failing.Load() && !h.cutAhead &&
			c.Image().Broker(h.id).Active() && h.process.loops[reporting] == nil && !slices.ContainsFunc(c.delayed, isReport) {
			h.suspect, h.damaged, h.erased, h.rolledBack = false, false, false, false
		}
	}
	c.checkWithdrawal()
	c.endExemptions()
}

func isReport(m *call) bool { return m.to == nil && m.req.Key() == kmsg.AssignReplicasToDirs.Int16() }

// firstMissing returns the first committed offset that h did not have when it last ran, or -1.
func (c *cluster) firstMissing(h *host) storage.Offset {
	held := h.batches
	for offset := c.deletedTo; int(offset) < len(c.committed); offset++ {
		for len(held) > 0 && held[0].last < offset {
			held = held[1:]
		}
		// The batch is unknown if the model leaves it out, or if only a later write of an offline leader has been acknowledged.
		known := c.committed[offset]
		if (known == batch{} && offset >= h.end) || (known != batch{} && (len(held) == 0 || held[0] != known)) {
			return offset
		}
	}
	return -1
}

func (c *cluster) commit(b batch) {
	for offset := max(b.first, c.deletedTo); offset <= b.last && !c.mayLose; offset++ {
		for len(c.committed) <= int(offset) {
			c.committed = append(c.committed, batch{})
		}
		if was := c.committed[offset]; was != (batch{}) && was != b {
			violated("a broker counts %+v as committed, but offset %d was committed as %+v", b, offset, was)
		}
		c.committed[offset] = b
	}
}

// observe reads a replica again if it has changed, and checks it by itself.
func (c *cluster) observe(h *host) {
	part := h.process.partition()
	if part == nil && h.process != nil {
		h.batches, h.log = nil, nil // it was moved away
	}
	if part == nil || part.CheckReplica(-1) != nil {
		h.led = nil
		return
	}
	log, hw := part.Log(), part.HighWatermark()
	h.unseen, c.everCommittedTo = false, max(c.everCommittedTo, hw)
	lastEpoch := log.Epochs().At(log.EndOffset() - 1)
	if log != h.log || log.StartOffset() != h.start || log.EndOffset() != h.end || lastEpoch != h.lastEpoch {
		h.lastEpoch = lastEpoch
		before, sameLog := h.batches, log == h.log
		h.log, h.start, h.end, h.batches = log, log.StartOffset(), log.EndOffset(), readBatches(log)
		if sameLog {
			c.checkTruncation(h, before)
			c.noteTruncated(h, before)
		}
		c.checkDurable(h, h.batches)
		c.checkWritten(h)
		c.checkDeletedKeys(h, log)
		c.checkProducers(h, log)
	}
	for _, b := range h.batches {
		if got := log.Epochs().At(max(b.first, h.start)); got != b.epoch || log.Epochs().At(b.last) != b.epoch {
			violated("storage I14: broker %d has a batch of epoch %d at offset %d, and the epochs %v", h.id, b.epoch, b.first, log.Epochs())
		}
		if b.last < hw {
			c.notePromise(b, part)
		}
	}
	c.acknowledge(h, h.batches, max(hw, log.SafeEnd()))
	if hw > h.end {
		violated("replica I2: broker %d has high watermark %d and ends at %d", h.id, hw, h.end)
	}
	if part.CheckLeader(-1) != nil {
		part = nil
	} else if h.led == part && hw < h.highWatermark && !h.damaged && !c.mayLose {
		violated("replica I2: the high watermark of leader %d fell from %d to %d", h.id, h.highWatermark, hw)
	}
	h.led, h.highWatermark = part, hw
}

func readBatches(log *storage.Log) []batch {
	batches, err := tryReadBatches(log)
	must(err)
	return batches
}

func tryReadBatches(log *storage.Log) (batches []batch, _ error) {
	for next := log.StartOffset(); next < log.EndOffset(); {
		data, err := log.Read(next, storage.ReadOptions{MaxBytes: 1 << 20, Limit: log.EndOffset(), MinOneBatch: true})
		if err != nil {
			return nil, err
		}
		cleaned := log.Config().MinCleanableDirtyRatio == 0
		if data.Size == 0 && cleaned { // a truncation has left the log's end in a gap
			break
		}
		if data.Size == 0 {
			violated("offset %d cannot be read from a log that ends at %d", next, log.EndOffset())
		}
		region := data.Regions[0]
		rest := make([]byte, region.Len)
		_, err = region.File.ReadAt(rest, region.Pos)
		data.Release()
		if err != nil {
			return nil, err
		}
		for len(rest) > 0 {
			b, err := record.FirstBatch(rest)
			must(err)
			if b.BaseOffset() > next && !cleaned {
				violated("the log has a gap from offset %d to %d", next, b.BaseOffset())
			}
			if isModelled(b) {
				batches = append(batches, summarize(b))
			}
			next, rest = b.LastOffset()+1, rest[len(b):]
		}
	}
	return batches, nil
}

// checkWritten checks that a leader epoch has only one batch at an offset. Truncation by epochs relies on that.
func (c *cluster) checkWritten(h *host) {
	if c.written == nil {
		c.written = map[[2]int64]batch{}
	}
	for _, b := range h.batches {
		key := [2]int64{int64(b.epoch), int64(b.first)}
		if other, ok := c.written[key]; ok && other != b {
			violated("replica I6: broker %d has %+v, but that epoch has also written %+v", h.id, b, other)
		}
		c.written[key] = b
	}
}

// checkProducers compares the producer state and the last stable offset with a replay of the batches.
func (c *cluster) checkProducers(h *host, log *storage.Log) {
	var sequences [4]int32 // the next one, by producer id
	var deleted [4]bool    // its last batch was, and a crash has brought that back
	open := [4]storage.Offset{h.end, h.end, h.end, h.end}
	for _, b := range h.batches {
		switch {
		case b.control:
			open[b.producerID] = h.end
		case b.transactional:
			open[b.producerID] = min(open[b.producerID], b.first)
			fallthrough
		case b.producerID >= 0:
			sequences[b.producerID], deleted[b.producerID] = b.lastSequence+1, c.mayUndelete() && b.last < c.deletedTo
		}
	}
	whole := h.start == 0 // otherwise deleted batches count too
	for id, next := range sequences {
		known, ok := log.Producers().Get(int64(id))
		if !ok && deleted[id] {
			continue
		}
		if next > 0 && (!ok || known.LastSequence+1 != next) || next == 0 && whole && ok && known.LastSequence >= 0 {
			violated("broker %d has %+v for producer %d, whose next sequence is %d by the batches", h.id, known, id, next)
		}
	}
	got, want := log.LastStableOffset(h.end), max(slices.Min(open[:]), h.start)
	if got > want && c.mayUndelete() && want < c.deletedTo {
		c.tally[exceptReturnedTransaction] = true
	} else if got > want || (whole && got != want) {
		violated("broker %d has last stable offset %d, and %d by the batches", h.id, got, want)
	}
}

// converged reports whether all replicas have the leader's end as high watermark. They must then be equal.
func (c *cluster) converged() bool {
	m := c.meta()
	leader := c.hosts[m.Leader-1]
	for _, id := range m.Replicas {
		h := c.hosts[id-1]
		if part := h.process.partition(); part == nil || part.HighWatermark() != leader.end || h.end != leader.end {
			return false
		}
		n := min(len(h.batches), len(leader.batches))
		if !slices.Equal(h.batches[len(h.batches)-n:], leader.batches[len(leader.batches)-n:]) {
			violated("broker %d and its leader %d have different batches below the high watermark", id, leader.id)
		}
	}
	return true
}
