package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// errReplicaDiffers means that a replica's batches cannot replace the damaged ones: it lacks them, has diverged, or has
// compacted them differently. Try another replica, or truncate to CorruptRange.From and fetch from there as a follower.
var errReplicaDiffers = errors.New("the replica does not hold the damaged batches")

// A Fetcher returns another replica's batches from an offset on, as a Fetch response does.
type Fetcher func(ctx context.Context, from storage.Offset) ([]byte, error)

// Repair replaces damaged batches by those of another replica. It calls fetch without the log's lock, as often as needed,
// and verifies each batch before it uses it.
//
// Repair checks d's segment again and fixes all of its damage, so a second call for the same segment, or one for a deleted
// segment, does nothing. It writes a copy of the segment with new indexes and swaps it in as compaction does, which needs
// free space for that copy. An active segment is rolled first. Damaged batches below the log start offset are dropped.
func Repair(ctx context.Context, l *storage.Log, d CorruptRange, fetch Fetcher) error {
	rewrite, err := l.BeginRewrite(ctx)
	if err != nil {
		return err
	}
	defer rewrite.End()
	s := rewrite.Segments[storage.SegmentAt(rewrite.Segments, d.Segment)]
	damage, err := verifySegment(ctx, l, s, nil)
	if err != nil || len(damage) == 0 {
		return err
	}
	if err := rewrite.CloseSegment(s, "the active segment needs a repair"); err != nil {
		return err
	}
	out, err := rewrite.NewSegment(s.BaseOffset(), make([]byte, 0, scrubChunk))
	if err != nil {
		return err
	}
	defer out.Discard()
	r := repairWriter{l, ctx, fetch, out}
	if err = r.write(s, damage); err == nil {
		err = rewrite.Replace([]*storage.Segment{s}, []*storage.CleanedSegment{out})
	}
	if err != nil {
		return fmt.Errorf("%s: repairing %s: %w", l.Partition(), s.FileName(), err)
	}
	for _, d := range damage {
		rewrite.Report("recover", d.From, fmt.Sprintf("repaired from another replica: %v", d))
	}
	return nil
}

// A repairWriter writes the repaired copy of one segment.
type repairWriter struct {
	l     *storage.Log
	ctx   context.Context
	fetch Fetcher
	out   *storage.CleanedSegment
}

func (r *repairWriter) write(s *storage.Segment, damage []CorruptRange) error {
	f, err := s.Open()
	if err != nil {
		return err
	}
	defer f.Close()
	pos := int64(0)
	for _, d := range damage {
		if err := r.keep(f, pos, d.Pos); err != nil {
			return err
		}
		if err := r.replace(d); err != nil {
			return fmt.Errorf("offsets %d to %d: %w", d.From, d.To-1, err)
		}
		pos = d.Pos + d.Len
	}
	if err := r.keep(f, pos, s.Size()); err != nil {
		return err
	}
	for _, a := range s.AbortedTxns() { // the same batches are back, so the same transactions were aborted
		if a.LastOffset >= r.l.StartOffset() {
			r.out.AppendAborted(a)
		}
	}
	modified, err := s.LastModified()
	if err != nil {
		return err
	}
	return r.out.Seal(modified, false)
}

// keep copies the valid batches between two positions.
func (r *repairWriter) keep(f io.ReaderAt, from, to int64) error {
	_, fault, err := batchfile.Walk(io.NewSectionReader(f, from, to-from), to-from, func(_ int64, e record.Entry) error {
		return r.add(e)
	})
	return errors.Join(fault, err)
}

// add verifies a batch and appends it to the copy.
func (r *repairWriter) add(e record.Entry) error {
	if err := cmp.Or(r.ctx.Err(), e.Check()); err != nil {
		return err
	}
	if next := r.out.EndOffset(); e.BaseOffset() < next || !r.out.Fits(len(e), e.LastOffset()) {
		return fmt.Errorf("%w: offsets %d to %d do not fit after %d",
			errReplicaDiffers, e.BaseOffset(), e.LastOffset(), next-1)
	}
	return r.out.Append(e)
}

// replace appends the other replica's batches for d.
func (r *repairWriter) replace(d CorruptRange) error {
	from := max(d.From, r.l.StartOffset())
	n := int64(0)
	gaps := false
	var fetched []byte
	for next := from; next < d.To; {
		e, err := record.FirstEntry(fetched)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			if fetched, err = r.fetch(r.ctx, next); err != nil {
				return err
			}
			e, err = record.FirstEntry(fetched)
		}
		if err == nil && e.BaseOffset() >= d.To {
			gaps = true
			break
		}
		if err == nil {
			err = cmp.Or(e.Check(), checkEpoch(r.l, e))
		}
		if err == nil && (e.LastOffset() < next || e.LastOffset() >= d.To) {
			err = fmt.Errorf("its batch ends at offset %d", e.LastOffset())
		}
		if err != nil {
			return fmt.Errorf("%w: at offset %d: %w", errReplicaDiffers, next, err)
		}
		cfg := r.l.Config() // the other replica may not know of its filter yet
		if err := r.add(cfg.Filtered(r.l.Partition().Partition, e)); err != nil {
			return err
		}
		gaps = gaps || e.BaseOffset() > next
		next = e.LastOffset() + 1
		fetched = fetched[len(e):]
		n += int64(len(e))
	}
	// Batches from another stage of compaction could lack a tombstone that this replica needs, or bring back a deleted key.
	if from < d.To && n != d.Len && (gaps || r.l.Config().Compact) {
		return fmt.Errorf("%w: it has %d bytes there, not %d", errReplicaDiffers, n, d.Len)
	}
	return nil
}
