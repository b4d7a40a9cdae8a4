package replica

import (
	"slices"
	"time"
)

// A reassignment deletes the old replicas as soon as the new ones are in the ISR. Records that were on disk for years would
// then be only in the page cache, so a new replica flushes its copy before the fetch that can put it into the ISR (I11).

const (
	// copyFlushesMax bounds the flushes of new replicas that a broker runs at once.
	copyFlushesMax = 8
	// copyFlushPoll is how often a fetcher checks whether such a flush has ended.
	copyFlushPoll = 10 * time.Millisecond
)

// A copyProgress tracks the initial copy of a new replica. It belongs to a fetchItem.
type copyProgress struct {
	answered      bool
	highWatermark Offset     // the leader's, in its last answer
	flushed       chan error // nil unless a flush runs
	// complete means that the log reached a high watermark and was flushed. What follows are new records.
	complete bool
}

// awaitsFlush reports whether a new replica must not fetch yet. Its flush does not delay the fetcher's other partitions. keeps I11
func (f *fetcher) awaitsFlush(item *fetchItem, at position) bool {
	c, s := &item.copy, item.p.state.Load()
	if c.complete || at.end < c.highWatermark || s.log == nil || !slices.Contains(s.meta.Adding, f.m.o.NodeID) {
		return false
	}
	if c.flushed == nil && s.log.RecoveryPoint() >= at.end {
		c.complete = c.answered
		return false
	}
	if c.flushed == nil && f.m.copyFlushes.Load() < copyFlushesMax {
		flushed := make(chan error, 1)
		c.flushed = flushed
		f.m.copyFlushes.Add(1)
		f.m.spawnTask(func() {
			defer f.m.copyFlushes.Add(-1)
			flushed <- s.log.Flush()
		})
	}
	select {
	case err := <-c.flushed:
		c.flushed = nil
		if err != nil {
			f.pause(item, item.p.writeError(err))
			return true
		}
		c.complete = c.answered
		return false
	default:
		return true
	}
}
