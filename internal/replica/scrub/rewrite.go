package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// errReplicaDiffers means that a replica's batches cannot replace the damaged ones: it lacks them, has diverged, or has
// compacted them differently.
var errReplicaDiffers = errors.New("the replica does not hold the damaged batches")

// errMayBeOlder is the error for a compacted segment that was found damaged, although all its batches are valid.
var errMayBeOlder = errors.New("the file may be from before a compaction, which has removed tombstones since")

// Repair replaces the damaged batches of the segment at base by those of another replica. It calls fetch without the log's lock, as
// often as needed, and verifies each batch before it uses it.
func Repair(ctx context.Context, l *storage.Log, base storage.Offset, fetch Fetcher) error {
	if l.Config().Compact {
		segments := l.LogSegments()
		s := segments[storage.SegmentAt(segments, base)]
		if damage, err := verifySegment(ctx, l, s, nil); err == nil && len(damage) == 0 && s.Damaged() && s.Size() > 0 {
			return errMayBeOlder
		}
	}
	return rewriteSegment(ctx, l, base, func(w *repairWriter, d CorruptRange) error { return w.copyExactly(d, fetch) })
}

// rewriteSegment checks the segment at base again, and calls fill for each damaged range. It does nothing if the segment is sound or
// deleted. It writes a copy with new indexes and swaps it in as compaction does, which needs free space for that copy. An active segment
// is rolled first. Damaged batches below the log start offset are dropped. keeps I6
func rewriteSegment(ctx context.Context, l *storage.Log, base storage.Offset, fill func(*repairWriter, CorruptRange) error) error {
	rewrite, err := l.BeginRewrite(ctx)
	if err != nil {
		return err
	}
	defer rewrite.End()
	s := rewrite.Segments[storage.SegmentAt(rewrite.Segments, base)]
	damage, err := verifySegment(ctx, l, s, nil)
	if !s.Damaged() {
		damage = slices.DeleteFunc(damage, CorruptRange.isGap)
	}
	if err != nil || (len(damage) == 0 && !s.Damaged()) {
		return err
	}
	if renewed, err := rewrite.RenewEmpty(s); renewed || err != nil {
		return err
	}
	if err := rewrite.CloseSegment(s, "the active segment needs a repair"); err != nil {
		return err
	}
	w := repairWriter{l: l, ctx: ctx}
	if w.file, err = s.Open(); err != nil {
		return err
	}
	defer w.file.Close()
	if w.out, err = rewrite.NewSegment(s.BaseOffset(), make([]byte, 0, batchfile.CheckChunk)); err != nil {
		return err
	}
	defer w.out.Discard()
	if err = w.write(s, damage, fill); err == nil {
		err = w.seal(rewrite, s)
	}
	if err == nil {
		err = rewrite.Replace([]*storage.Segment{s}, []*storage.CleanedSegment{w.out})
	}
	if err != nil {
		return fmt.Errorf("%s: repairing %s: %w", l.Partition(), s.FileName(), err)
	}
	for _, d := range damage {
		rewrite.Report(storage.EventRecover, d.From, fmt.Sprintf("repaired: %v", d))
	}
	return nil
}

// A repairWriter writes the repaired copy of one segment.
type repairWriter struct {
	l          *storage.Log
	ctx        context.Context
	file       storage.SegmentReader // of the damaged segment
	out        *storage.CleanedSegment
	hasMarkers bool // out has a transaction marker
}

func (w *repairWriter) write(s *storage.Segment, damage []CorruptRange, fill func(*repairWriter, CorruptRange) error) error {
	pos := int64(0)
	for _, d := range damage {
		if err := w.keep(pos, d.Pos); err != nil {
			return err
		}
		if err := fill(w, d); err != nil {
			return fmt.Errorf("offsets %d to %d: %w", d.From, d.To-1, err)
		}
		pos = d.Pos + d.Len
	}
	return w.keep(pos, s.Size())
}

// seal gives the copy its transaction index and its time.
func (w *repairWriter) seal(rewrite storage.Rewrite, s *storage.Segment) error {
	aborted, damage := s.AbortedTxns()
	if damage != nil && !logfile.NeedsRebuild(damage) {
		return damage
	}
	for _, a := range aborted { // also those whose marker is lost, so that their records stay hidden
		if a.LastOffset >= w.l.StartOffset() {
			w.out.AppendAborted(a)
		}
	}
	if w.hasMarkers && (len(aborted) == 0 || damage != nil) { // the index may be lost with the segment
		if err := rewrite.IndexTransactions(s, w.out); err != nil {
			return err
		}
	}
	modified, err := s.LastModified()
	if err != nil {
		return err
	}
	// A file that was filled with zeros has the time of that, by which retention would keep an empty segment and all after it.
	segs := w.l.LogSegments()
	if next := storage.SegmentAt(segs, s.BaseOffset()) + 1; w.out.Size() == 0 && next < len(segs) {
		ms, err := segs[next].FirstBatchTimestamp()
		if err != nil {
			return err
		}
		modified = min(modified, max(ms, 1))
	}
	return w.out.Seal(modified, false)
}

// keep copies the valid batches between two positions.
func (w *repairWriter) keep(from, to int64) error {
	_, fault, err := batchfile.Walk(io.NewSectionReader(w.file, from, to-from), to-from, func(_ int64, e record.Entry) error {
		return w.add(e)
	})
	return errors.Join(fault, err)
}

// add verifies a batch and appends it to the copy, without erased records: another replica may not have erased them yet, and the damaged
// file may be an older one.
func (w *repairWriter) add(e record.Entry) error {
	cfg := w.l.Config()
	e = cfg.Filtered(w.l.Partition().Partition, e)
	if err := cmp.Or(w.ctx.Err(), e.Check()); err != nil {
		return err
	}
	if next := w.out.EndOffset(); e.BaseOffset() < next || !w.out.Fits(len(e), e.LastOffset()) {
		return fmt.Errorf("%w: offsets %d to %d do not fit after %d",
			errReplicaDiffers, e.BaseOffset(), e.LastOffset(), next-1)
	}
	w.hasMarkers = w.hasMarkers || (e.Magic() == 2 && e.Batch().IsControl())
	return w.out.Append(e)
}

// checkFits returns an error unless another replica's batch can be one of those in d. Two logs that have an offset in the same
// leader epoch have the same record there.
func (w *repairWriter) checkFits(e record.Entry, d CorruptRange) error {
	err := w.l.CheckEpochOf(e)
	if err == nil && (e.BaseOffset() < d.From || e.LastOffset() >= d.To) {
		err = fmt.Errorf("its batch has the offsets %d to %d", e.BaseOffset(), e.LastOffset())
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errReplicaDiffers, err)
	}
	return nil
}

// copyExactly appends another replica's batches for d, if they are all that d had.
func (w *repairWriter) copyExactly(d CorruptRange, fetch Fetcher) error {
	from := max(d.From, w.l.StartOffset())
	source := batchReader{fetch: fetch}
	n := int64(0)
	gaps := false
	for next := from; next < d.To; {
		e, err := source.at(w.ctx, next)
		if errors.Is(err, ErrLacks) {
			return fmt.Errorf("%w: %w", errReplicaDiffers, err)
		}
		if err != nil {
			return err
		}
		if e.BaseOffset() >= d.To {
			gaps = true
			break
		}
		if err := w.checkFits(e, d); err != nil {
			return err
		}
		if err := w.add(e); err != nil {
			return err
		}
		gaps = gaps || e.BaseOffset() > next
		next = e.LastOffset() + 1
		n += int64(len(e))
	}
	// Batches from another stage of compaction could lack a tombstone that this replica needs, or bring back a deleted key.
	if from < d.To && n != d.Len && (gaps || w.l.Config().Compact) {
		return fmt.Errorf("%w: it has %d bytes there, not %d", errReplicaDiffers, n, d.Len)
	}
	return nil
}
