package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/storage/producer"
)

// A Compaction is the cleaner's access to a log for one round: the segments at its start, and the means to replace them.
type Compaction struct {
	Rewrite
	ReplicatedOffset Offset // see Log.SetReplicatedOffset
}

// BeginCompaction starts a round that cleans below limit. It flushes that part first, because recovery reads leader
// epochs from the batches beyond the recovery point (I8). The caller calls End.
func (l *Log) BeginCompaction(limit Offset) (_ *Compaction, err error) {
	select {
	case l.rewriting <- struct{}{}:
	default:
		return nil, abortf("the log is being repaired or moved")
	}
	defer func() {
		if err != nil {
			l.endRewrite()
		}
	}()
	v, err := l.View()
	if err != nil {
		return nil, errors.Join(ErrCleaningAborted, err)
	}
	for _, s := range v.Segments {
		if err := l.WithLock(func(h Locked) error { return h.CheckIdentity(s) }); err != nil {
			return nil, err
		}
	}
	c := &Compaction{Rewrite{v}, l.ReplicatedOffset()}
	if l.filesUnsynced() {
		return c, l.syncs.Do(false, l.sync)
	}
	return c, l.flushTo(limit)
}

// RequestPurge asks to let the tombstones and markers below an offset expire, and returns the offset below which they may.
func (c *Compaction) RequestPurge(ctx context.Context, below Offset) Offset {
	if _, err := c.log.RequestLimits(ctx, Limits{PurgedTo: min(below, c.log.ReplicatedOffset())}); err != nil {
		c.Report(EventCompact, below, fmt.Sprintf("expired tombstones stay until the next cleaning: %v", err))
	}
	return min(c.ReplicatedOffset, c.log.permitted().PurgedTo)
}

// LastRecords returns where each active producer wrote last. Compaction keeps the headers of those batches.
func (c *Compaction) LastRecords() map[int64]producer.LastRecord {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.log.producers.LastRecords()
}

// Replace atomically puts sealed segments in the place of consecutive closed ones, and reports an EventCompact with
// cause.
func (c *Compaction) Replace(old []*Segment, cleaned []*CleanedSegment, cause string) error {
	if !c.log.config.Load().Compact {
		return abortf("cleanup.policy is no longer compact")
	}
	if err := c.Rewrite.Replace(old, cleaned); err != nil {
		return err
	}
	c.Report(EventCompact, old[0].base, cause)
	return nil
}

// ReplacedTo returns the base offset of the first of the round's segments that the log still has, or 0.
func (c *Compaction) ReplacedTo() Offset {
	if i := slices.IndexFunc(c.Segments, func(s *Segment) bool { return !s.Gone() }); i >= 0 {
		return c.Segments[i].base
	}
	return 0
}

// ErrCleaningAborted means that a cleaning cannot go on: its segments were deleted or truncated, the topic is no longer
// compacted, or the log or the cleaner is stopping. It is not a failure.
var ErrCleaningAborted = errors.New("cleaning was aborted")

func abortf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCleaningAborted, fmt.Sprintf(format, args...))
}
