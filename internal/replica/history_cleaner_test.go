package replica_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
)

// These steps compact logs. With limits they also delete keys, let the tombstones expire, and copy the logs anew that have missed them.

const (
	metLimitedCleaning = "a cleaning under limits that removed records"
	metPurge           = "a tombstone that expired"
	metWholeCopy       = "an outdated log that was copied anew"
	exceptUnproven     = "exception: a replica outside the last ISR is copied anew after a crash, because it cannot prove a segment"
)

// supersededKey begins the keys of the records that the cleaner may remove. The model leaves their batches out.
const supersededKey = "superseded"

func (c *cluster) cleanLog(h *host, arg uint32) {
	r := rand.New(rand.NewPCG(uint64(arg), 14))
	switch {
	case !c.cleans:
	case !c.hasLimits():
		c.cleanOnce(h, &cleanable{cleanedTo: -1})
	case arg%4 == 0:
		c.cleanWithLimits(h, &cleanable{cleanedTo: -1}, r)
	default:
		c.purgeKey(h, r)
	}
}

// cleanOnce runs the production cleaner once over h's log.
func (c *cluster) cleanOnce(h *host, log *cleanable) {
	if !h.serves() || h.failing.Load() || h.cutAhead || h.slowJournal.Load() {
		return
	}
	settings := cleaner.Settings{Threads: 1, DedupeBytes: 4096, LoadFactor: 0.9, BackoffMs: 1000}
	log.part = h.process.partition()
	size := log.part.Log().Size()
	running := cleaner.New(settings, func() []cleaner.Partition { return []cleaner.Partition{log} }, func(storage.Event) {}, discard)
	ctx, cancel := context.WithCancel(ctx)
	running.Start(ctx)
	synctest.Wait()
	cancel()
	running.Wait()
	c.tally[metCleaning] = c.tally[metCleaning] || log.part.Log().Size() < size
	c.tally[metLimitedCleaning] = c.tally[metCleaning] && c.hasLimits()
	h.log = nil // so that it is read again
}

type cleanable struct {
	part      *replica.Partition
	cleanedTo storage.Offset
}

func (c *cleanable) Log() cleaner.Log                 { return c.part.Log() }
func (c *cleanable) FirstDirtyOffset() storage.Offset { return c.cleanedTo }
func (c *cleanable) HighWatermark() storage.Offset    { return c.part.HighWatermark() }
func (c *cleanable) Removed() bool                    { return false }
func (c *cleanable) ApplyRetention(context.Context)   {}
func (c *cleanable) FailDir(err error)                { panic(err) }

func (c *cleanable) SetCleanedTo(o storage.Offset) error {
	c.cleanedTo = o
	return nil
}

// A deletedKey has one value, and a committed tombstone after it.
type deletedKey struct{ value, tombstone batch }

// writeKey returns the batch of one record, if the leader has committed it.
func (c *cluster) writeKey(key, value []byte) (_ batch, committed bool) {
	id := c.meta().Leader
	if id < 0 || !c.hosts[id-1].serves() {
		return batch{}, false
	}
	b, part := record.NewBuilder(), c.hosts[id-1].process.partition()
	b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: key, Value: value})
	encoded, err := b.Batch(nil)
	must(err)
	_, err = part.Append(encoded, -1, storage.AppendOptions{})
	if c.afterStep(); err != nil {
		return batch{}, false
	}
	c.replicate()
	written := summarize(encoded)
	committed, err = part.Committed(written.epoch, written.last+1)
	return written, committed && err == nil
}

// purgeKey writes a key, deletes it, and cleans until its tombstone is due. h may be down from before the deletion, briefly or for
// longer than tombstones are held for it. Its replica may be moved off and back meanwhile.
func (c *cluster) purgeKey(h *host, r *rand.Rand) {
	c.counter++
	key := fmt.Appendf(nil, "%s %d", supersededKey, c.counter)
	c.settle()
	value, written := c.writeKey(key, []byte("value"))
	if !written {
		return
	}
	if r.IntN(4) > 0 {
		c.stop(h, 0)
		if replicas := c.meta().Replicas; r.IntN(3) == 0 && len(replicas) > 1 {
			c.reassignTo(slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return id == h.id }))
			defer c.reassignTo(replicas)
		}
		c.publish()
		c.afterStep()
	}
	tombstone, deleted := c.writeKey(key, nil)
	if !deleted {
		return
	}
	c.deletedKeys = append(c.deletedKeys, deletedKey{value, tombstone})
	if r.IntN(4) > 0 && !slices.ContainsFunc(c.hosts, func(h *host) bool { return h.slowJournal.Load() }) {
		time.Sleep(25 * time.Hour)
		c.settle()
	}
	checkpoints := make([]cleanable, len(c.hosts))
	for range 3 { // to date the tombstone, to propose its purge, and to remove it
		c.writeKey([]byte(supersededKey), make([]byte, 200)) // it begins a segment
		time.Sleep(time.Second)
		for i, other := range c.hosts {
			c.cleanWithLimits(other, &checkpoints[i], r)
		}
	}
}

// cleanWithLimits runs the cleaner twice, because the first run may only propose limits.
func (c *cluster) cleanWithLimits(h *host, log *cleanable, r *rand.Rand) {
	for range 2 {
		if c.cleanOnce(h, log); h.serves() {
			c.commitLimits(h.process, max(r.Uint32N(5), r.Uint32N(5)))
		}
		c.afterStep()
	}
}

// copyIfOutdated does what package scrub does for a follower that cannot continue its log.
func (c *cluster) copyIfOutdated(h *host) {
	if !h.serves() || !h.process.partition().Outdated() || h.failing.Load() || h.cutAhead {
		return
	}
	part := h.process.partition()
	m := part.Metadata()
	if m.Leader < 0 || m.KnownComplete(h.id) || !c.hosts[m.Leader-1].serves() {
		return
	}
	if leader := c.hosts[m.Leader-1].process.partition(); leader.CheckLeader(m.LeaderEpoch) != nil {
		return
	}
	must(part.CopyAgain(m.LeaderEpoch))
	c.tally[metWholeCopy] = true
	h.log, h.durableModel = nil, durableModel{}
}

// dropUnproven stands in for package scrub, which copies a log anew if a crash has left it with an unlisted segment below PurgedTo.
// It stops the broker and removes the log, and reports whether it did.
func (c *cluster) dropUnproven(h *host) bool {
	if !h.serves() || h.process.partition().Log().Whole() {
		return false
	}
	if limits, _ := c.meta().Limits(); limits.PurgedTo == 0 || slices.Contains(c.members, h.id) {
		return false
	}
	c.tally[exceptUnproven] = true
	c.cutPower(h, 0)
	must(errors.Join(h.disk.RemoveAll("data/t-0"), h.disk.SyncDir("data")))
	h.suspect, h.damaged = true, true
	h.erase(nil, 0)
	return true
}

// checkDeletedKeys checks that a log which has passed a tombstone has its value only together with it.
func (c *cluster) checkDeletedKeys(h *host, log *storage.Log) {
	for _, k := range c.deletedKeys {
		at := k.tombstone.last
		if passed := h.start <= at && at < h.end && log.Epochs().At(at) == k.tombstone.epoch; !passed || hasRecordAt(log, at) {
			continue
		}
		if c.tally[metPurge] = true; h.start <= k.value.last && hasRecordAt(log, k.value.last) {
			violated("replica I25: broker %d has the value at offset %d without its tombstone at %d", h.id, k.value.last, at)
		}
	}
}

func hasRecordAt(log *storage.Log, offset storage.Offset) bool {
	data, err := log.Read(offset, storage.ReadOptions{Limit: log.EndOffset(), MinOneBatch: true})
	must(err)
	defer data.Release()
	return data.First <= offset && data.Size > record.HeaderSize
}

// endsInGap can hold for a copy of a compacted log that has lost its last batches.
func (h *host) endsInGap() bool {
	if !h.serves() || h.start == h.end {
		return false
	}
	data, err := h.log.Read(h.end-1, storage.ReadOptions{Limit: h.end, MinOneBatch: true})
	must(err)
	defer data.Release()
	return data.Size == 0
}
