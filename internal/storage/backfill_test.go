package storage

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// leftRemote returns a log that is no longer tiered, and whose local retention has deleted the offsets below 18.
func leftRemote(t *testing.T, mem *vfs.Mem) (*Log, LogOptions) {
	o := testOptions(mem, testConfig())
	o.TopicID, o.Limits, o.Expected = kmeta.UUID{1}, zeroLimits{}, &logfile.Expected{Replicated: true}
	o.Config.Tiered = true
	l := fourSegments(t, o)
	must.Succeed(t, l.WithLock(func(h Locked) error { return errors.Join(l.unlist(h.Segments[:3]), errOf(l.discardInOrder(3))) }))
	must.Succeed(t, l.Close())
	o.Config.Tiered, o.Config.SegmentBytes, o.RecoveryPoint = false, 300, 24
	return must.Get(OpenLog(o)), o
}

func plainBatches(_ context.Context, offset Offset) (record.Entry, error) {
	b := batch(2, 1000)
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(0)
	return record.Entry(b), nil
}

// keeps I38
func TestAPowerCutDuringABackfillIsNoDamage(t *testing.T) {
	partial := 0
	for op, done := 1, false; !done; op++ {
		mem := newMem(t)
		l, o := leftRemote(t, mem)
		mem.CrashAfter(op)
		done = Backfill(t.Context(), l, plainBatches) == nil && l.Err() == nil
		l.Abandon()
		for seed := range uint64(4) {
			o.FS = mem.AfterCrash(seed)
			l = must.Get(OpenLog(o))
			if l.LeftRemote() && l.FirstBaseOffset() < 18 {
				partial++
			}
			must.Succeed(t, Backfill(t.Context(), l, plainBatches))
			if got := readable(t, l); got != "............" || !l.Whole() || l.LeftRemote() {
				t.Fatalf("operation %d, seed %d: %s, whole %t", op, seed, got, l.Whole())
			}
			l.Abandon()
		}
	}
	if partial == 0 {
		t.Error("no power cut came between two new segments")
	}
}

func TestABackfillCopiesNoGap(t *testing.T) {
	l, _ := leftRemote(t, newMem(t))
	defer l.Abandon()
	beginsLater := func(ctx context.Context, offset Offset) (record.Entry, error) {
		return plainBatches(ctx, max(offset, 6))
	}
	if err := Backfill(t.Context(), l, beginsLater); err == nil || l.FirstBaseOffset() != 18 {
		t.Errorf("the first segment is %d: %v", l.FirstBaseOffset(), err)
	}
}

func TestABackfillIndexesAbortedTransactions(t *testing.T) {
	l, _ := leftRemote(t, newMem(t))
	defer l.Abandon()
	must.Succeed(t, Backfill(t.Context(), l, func(_ context.Context, offset Offset) (record.Entry, error) {
		builder := record.NewBuilder()
		builder.Attributes, builder.ProducerID, builder.ProducerEpoch = record.AttrTransactional, 7, 0
		builder.Add(record.Record{Timestamp: 1000})
		var b record.Batch
		b, err := builder.Batch(nil)
		if offset == 17 {
			b = record.AppendEndTxnMarker(nil, 7, 0, false, 0, 1000)
		}
		b.SetBaseOffset(offset)
		b.SetLeaderEpoch(0)
		return record.Entry(b), err
	}))
	if got := must.Get(l.AbortedTransactions(0, 1)); !slices.Equal(got, []AbortedTransaction{{7, 0}}) {
		t.Errorf("the aborted transactions are %v", got)
	}
}
