package storage

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

// Each replica of a tiered log deletes its local segments at its own time. So when the topic leaves remote storage, a follower may lack
// records that its leader still has. That is no damage: the log stays Whole, and copies them back.

// A BatchSource returns another replica's first batch that ends at or after an offset, with a valid CRC.
type BatchSource func(context.Context, Offset) (record.Entry, error)

// Backfill copies the batches between the log start offset and the first segment of a log that has LeftRemote. Appends go on meanwhile.
func Backfill(ctx context.Context, l *Log, source BatchSource) error {
	rewrite, err := l.BeginRewrite(ctx)
	if err != nil {
		return err
	}
	defer rewrite.End()
	from, to := l.StartOffset(), rewrite.Segments[0].base
	if from >= to {
		return nil
	}
	b := backfill{Rewrite: rewrite, txns: producer.TxnIndexChecker{LogStart: from}, buf: make([]byte, 0, batchfile.CheckChunk)}
	defer b.discard()
	if err := b.copy(ctx, source, from, to); err != nil {
		return err
	}
	if err := l.WithLock(b.publish); err != nil {
		return err
	}
	l.event(EventRecover, from, "copied the offsets %d to %d from the leader, because %s", from, to-1, CauseLeftRemote)
	return nil
}

// A backfill holds the new segments until all of them are written.
type backfill struct {
	Rewrite
	outputs []*CleanedSegment // all but the last are sealed
	txns    producer.TxnIndexChecker
	buf     []byte
	copied  int64 // bytes
	checked int64 // the value of copied at the last check for free space
}

func (b *backfill) copy(ctx context.Context, source BatchSource, from, to Offset) error {
	l := b.log
	for next := from; next < to; {
		e, err := source(ctx, next)
		if err != nil {
			return err
		}
		first := min(e.BaseOffset(), to)
		if first > next && first > l.Limits().CompactedTo {
			return fmt.Errorf("the other replica lacks the offsets %d to %d too", next, first-1)
		}
		if len(b.outputs) == 0 {
			if err := b.begin(min(first, from)); err != nil {
				return err
			}
		}
		if first == to {
			break
		}
		if next = e.LastOffset() + 1; next > to {
			return fmt.Errorf("the other replica has no batch that ends at offset %d", to-1)
		}
		if err := b.add(e); err != nil {
			return err
		}
	}
	return b.seal()
}

func (b *backfill) add(e record.Entry) error {
	l, cfg := b.log, b.log.config.Load()
	if err := l.CheckEpochOf(e); err != nil {
		return err
	}
	e = cfg.Filtered(l.partition.Partition, e)
	// Each output keeps files open. Letting them grow with the copy keeps their number small, whatever segment.bytes is.
	if out := b.last(); out.size >= max(int64(cfg.SegmentBytes), b.copied/8) || !out.Fits(len(e), e.LastOffset()) {
		if err := b.seal(); err != nil {
			return err
		}
		if err := b.begin(e.BaseOffset()); err != nil {
			return err
		}
	}
	if b.copied += int64(len(e)); b.copied-b.checked >= int64(cap(b.buf)) {
		b.checked = b.copied
		if err := CheckRoom(l, b.copied/2); err != nil { // it takes at most half of the free space
			return err
		}
	}
	b.txns.Add(e)
	return b.last().Append(e)
}

func (b *backfill) last() *CleanedSegment { return b.outputs[len(b.outputs)-1] }

func (b *backfill) begin(base Offset) error {
	out, err := b.NewSegment(base, b.buf)
	if err == nil {
		b.outputs = append(b.outputs, out)
	}
	return err
}

func (b *backfill) seal() error {
	modified, err := b.Segments[0].LastModified()
	if err != nil {
		return err
	}
	b.last().txns = slices.Clone(b.txns.Entries())
	b.txns.SkipSegment()
	return b.last().Seal(modified, false)
}

// publish makes the outputs a part of the log. keeps I38
func (b *backfill) publish(h Locked) error {
	l := b.log
	if !l.LeftRemote() || b.Truncated() || h.Segments[0] != b.Segments[0] {
		return abortf("the log has changed meanwhile")
	}
	for _, out := range slices.Backward(b.outputs) {
		for _, suffix := range slices.Backward(out.suffixes()) {
			if suffix == logfile.LogSuffix { // the later segments and its own indexes must be durable first
				if err := l.unlocked(l.dir.Sync); err != nil {
					return l.fail(err)
				}
			}
			name := l.dir.Path(out.s.name(suffix))
			if err := l.dir.FS.Rename(name+logfile.CleanedSuffix, name); err != nil {
				return l.fail(err)
			}
		}
		if len(out.txns) > 0 {
			l.anyAborted.Store(true)
		}
		out.published = true
		out.builder.Close()
		out.s.Release()
		l.segments.Store(append([]*Segment{out.s}, l.list()...))
		l.rewrites.Add(1) // keeps I27
	}
	if err := l.unlocked(l.dir.Sync); err != nil {
		return l.fail(err)
	}
	l.syncedFirstBase.Store(int64(l.FirstBaseOffset()))
	return l.diskError(l.saveTxnChecksums())
}

func (b *backfill) discard() {
	for _, out := range b.outputs {
		out.Discard()
	}
}
