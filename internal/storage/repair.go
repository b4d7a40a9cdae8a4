package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// errReplicaDiffers means that a replica's batches cannot replace the damaged ones: it lacks them, has diverged, or has
// compacted them differently. Try another replica, or truncate to CorruptRange.From and fetch from there as a follower.
var errReplicaDiffers = errors.New("the replica does not hold the damaged batches")

// Repair replaces damaged batches by those of another replica. fetch returns that replica's batches from an offset on, as a
// Fetch response does; it is called without the log's lock, as often as needed. Each batch is verified before it is used.
//
// Repair checks d's segment again and fixes all of its damage, so a second call for the same segment, or one for a deleted
// segment, does nothing. It writes a copy of the segment with new indexes and swaps it in as compaction does (I9), which needs
// free space for that copy. An active segment is rolled first. Damaged batches below the log start offset are dropped.
func (l *Log) Repair(ctx context.Context, d CorruptRange, fetch func(ctx context.Context, from Offset) ([]byte, error)) error {
	if err := l.beginRewrite(ctx); err != nil {
		return err
	}
	defer l.endRewrite()
	l.mu.Lock()
	segs, truncations := l.list(), l.truncations.Load()
	l.mu.Unlock()
	s := segs[SegmentAt(segs, d.Segment)]
	damage, err := l.scrubSegment(ctx, s, nil)
	if err != nil || len(damage) == 0 {
		return err
	}
	l.mu.Lock()
	if err = l.usable(); err == nil && l.active.seg == s {
		err = l.roll(l.EndOffset(), "the active segment needs a repair")
	}
	l.mu.Unlock()
	if err == nil {
		err = l.syncs.Do(false, l.sync)
	}
	if err != nil {
		return err
	}
	out, err := newCleanOutput(l, s.base, l.config.Load(), make([]byte, 0, scrubChunk))
	if err != nil {
		return err
	}
	defer out.Discard()
	r := repair{l, ctx, fetch, out}
	if err = r.write(s, damage); err == nil {
		err = l.swap([]*Segment{s}, []*CleanedSegment{out}, truncations)
	}
	if err != nil {
		return fmt.Errorf("%s: repairing %s: %w", l.partition, s.FileName(), err)
	}
	for _, d := range damage {
		l.event("recover", d.From, "repaired from another replica: %v", d)
	}
	return nil
}

// A repair writes the repaired copy of one segment.
type repair struct {
	l     *Log
	ctx   context.Context
	fetch func(context.Context, Offset) ([]byte, error)
	out   *CleanedSegment
}

func (r *repair) write(s *Segment, damage []CorruptRange) error {
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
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
func (r *repair) keep(f vfs.File, from, to int64) error {
	_, fault, err := batchfile.Walk(io.NewSectionReader(f, from, to-from), to-from, func(_ int64, e record.Entry) error {
		return r.add(e)
	})
	return errors.Join(fault, err)
}

// add verifies a batch and appends it to the copy.
func (r *repair) add(e record.Entry) error {
	if err := cmp.Or(r.ctx.Err(), e.Check()); err != nil {
		return err
	}
	if e.BaseOffset() < r.out.next || !r.out.Fits(len(e), e.LastOffset()) {
		return fmt.Errorf("%w: offsets %d to %d do not fit after %d", errReplicaDiffers, e.BaseOffset(), e.LastOffset(), r.out.next-1)
	}
	return r.out.Append(e)
}

// replace appends the other replica's batches for d.
func (r *repair) replace(d CorruptRange) error {
	from, before, gaps := max(d.From, r.l.StartOffset()), r.out.Size(), false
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
			err = cmp.Or(e.Check(), r.l.checkEpoch(e))
		}
		if err == nil && (e.LastOffset() < next || e.LastOffset() >= d.To) {
			err = fmt.Errorf("its batch ends at offset %d", e.LastOffset())
		}
		if err != nil {
			return fmt.Errorf("%w: at offset %d: %w", errReplicaDiffers, next, err)
		}
		if err := r.add(e); err != nil {
			return err
		}
		gaps = gaps || e.BaseOffset() > next
		next, fetched = e.LastOffset()+1, fetched[len(e):]
	}
	// Batches from another stage of compaction could lack a tombstone that this replica needs, or bring back a deleted key.
	if n := r.out.Size() - before; from < d.To && n != d.Len && (gaps || r.l.config.Load().Compact) {
		return fmt.Errorf("%w: it has %d bytes there, not %d", errReplicaDiffers, n, d.Len)
	}
	return nil
}
