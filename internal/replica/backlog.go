package replica

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
)

// No client waits for a replica that is outside the ISR and behind its leader. So a fetcher of its own copies that backlog, and writes
// it in the steps of the disk's vfs.Pacer. The replica returns to its usual fetcher when it has reached the high watermark, which is
// before the fetch that lets it join the ISR.

const (
	// peekBytes is what a replica asks for until it knows whether it has a backlog.
	peekBytes = 4 << 10
	// A response with a backlog is planned for backlogResponseTime, so that it fills no link for long.
	backlogResponseTime = 250 * time.Millisecond
	// A throttled one has at least throttledResponseMin.
	throttledResponseMin = 512 << 10
)

// A catchUp is how a replica outside the ISR stands to its leader's high watermark.
type catchUp struct {
	behind    atomic.Bool
	reachedAt atomic.Pointer[time.Time]
}

func (p *Partition) inISR() bool { return slices.Contains(p.Metadata().ISR, p.nodeID) }

// mayBeAwaited reports whether the leader's high watermark may wait for this follower.
func (p *Partition) mayBeAwaited() bool {
	if p.inISR() {
		return true
	}
	at := p.catchUp.reachedAt.Load()
	return at != nil && time.Since(*at) < joinWindow+p.m.o.Fetch.MaxWait
}

// noteCatchUp follows a round.
func (item *fetchItem) noteCatchUp() {
	p, log := item.p, item.p.Log()
	switch {
	case p.inISR():
		p.catchUp.behind.Store(false)
	case log == nil || !item.inSession || !item.copy.answered:
	case log.EndOffset() < item.copy.highWatermark:
		p.catchUp.behind.Store(true)
	default:
		p.catchUp.behind.Store(false)
		p.catchUp.reachedAt.Store(new(time.Now()))
	}
}

// partitionMaxBytes keeps a backlog out of the rounds for which clients wait. In its own rounds it asks for a whole step if the link
// is quick enough, because steps take turns, and small ones would leave an idle disk unused. keeps I26
func (f *fetcher) partitionMaxBytes(item *fetchItem) int32 {
	p, usual := item.p, f.m.o.Fetch.PartitionMaxBytes
	if f.key.lane != backlogLane && !p.mayBeAwaited() {
		return min(peekBytes, usual)
	}
	if pacer := f.pacerOf(p); pacer != nil {
		item.step = pacer.Next()
		return max(usual, int32(min(item.step.Bytes, f.linkBytes)))
	}
	return usual
}

// noteLinkRate follows a response that has taken some time. One that has failed is nil.
func (f *fetcher) noteLinkRate(resp *kmsg.FetchResponse, took time.Duration) {
	if f.linkBytes = 0; resp == nil || f.key.lane != backlogLane {
		return
	}
	var bytes int64
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			bytes += int64(len(p.RecordBatches))
		}
	}
	f.linkBytes = bytes * int64(backlogResponseTime) / int64(max(took, time.Microsecond))
}

// limitResponse lowers the size of a response that may have the backlog of a throttled replica.
func (f *fetcher) limitResponse(req *kmsg.FetchRequest, p *Partition) {
	if f.key.lane != backlogLane {
		return
	}
	for _, rule := range []*throttleRule{f.m.followerThrottle.rule.Load(), f.m.movesIn.limit.rule.Load()} {
		if rule.covers(p.tp) {
			bytes := max(rule.bytesPerSecond*backlogResponseTime.Seconds(), throttledResponseMin)
			req.MaxBytes = int32(min(float64(req.MaxBytes), bytes))
		}
	}
}

// A fetchedPart is one partition of a response.
type fetchedPart struct {
	item     *fetchItem
	response *kmsg.FetchResponseTopicPartition
}

// storeEarly copies the first parts to the page cache, while another step may use the disk. It returns what starts the flush of each.
func (f *fetcher) storeEarly(ctx context.Context, parts []fetchedPart) (flushes []func()) {
	for _, part := range parts {
		log := part.item.p.Log()
		if log == nil {
			break
		}
		flush := log.PostponeFlush(len(part.response.RecordBatches))
		if flush == nil {
			break
		}
		f.store(ctx, part)
		flushes = append(flushes, flush)
	}
	return flushes
}

// pacerOf returns nil unless a partition must be written in steps. The kernel decides when to write a log that is not durable.
func (f *fetcher) pacerOf(p *Partition) *vfs.Pacer {
	log := p.Log()
	if f.key.lane != backlogLane || log == nil || !log.Durable() {
		return nil
	}
	return f.m.o.Logs.Pacer(log)
}

// applyInSteps applies the parts of one log directory, and waits for their fsyncs.
func (f *fetcher) applyInSteps(ctx context.Context, pacer *vfs.Pacer, parts []fetchedPart) {
	for len(parts) > 0 {
		step := pacer.Next()
		if planned := parts[0].item.step; planned.Bytes > max(step.Bytes, int64(f.m.o.Fetch.PartitionMaxBytes)) {
			step = planned // a part is not split, and as one of the pacer's smallest steps it would make the disk's latency look long
		}
		count, bytes := firstParts(parts, step.Bytes)
		flushes := f.storeEarly(ctx, parts[:count])
		step.Begin()
		for _, flush := range flushes {
			flush()
		}
		for _, part := range parts[len(flushes):count] {
			f.store(ctx, part)
		}
		for _, part := range parts[:count] {
			f.sync(part.item)
		}
		step.End(bytes)
		parts = parts[count:]
	}
}

// firstParts returns the fewest parts that have the wanted bytes, or all.
func firstParts(parts []fetchedPart, wanted int64) (count int, bytes int64) {
	for count < len(parts) && bytes < wanted {
		bytes += int64(len(parts[count].response.RecordBatches))
		count++
	}
	return count, bytes
}
