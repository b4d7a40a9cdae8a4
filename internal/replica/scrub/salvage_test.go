package scrub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// zeroBatches overwrites the batches [from, to) of the first segment, which have one offset each.
func zeroBatches(t *testing.T, l *storage.Log, from, to storage.Offset) {
	s, pos := l.LogSegments()[0], int64(0)
	f, err := s.Acquire()
	storagetest.Must(t, err)
	defer s.Release()
	var zeros []byte
	storagetest.EachEntry(t, s, func(e record.Entry) error {
		if e.BaseOffset() < from {
			pos += int64(len(e))
		} else if e.BaseOffset() < to {
			zeros = append(zeros, make([]byte, len(e))...)
		}
		return nil
	})
	storagetest.Must(t, storagetest.ErrOf(f.WriteAt(zeros, pos)), l.MarkDamaged(s, io.ErrUnexpectedEOF))
}

// sourceLacking is a replica without the offsets [from, to).
func sourceLacking(t *testing.T, from, to storage.Offset) Source {
	good, _, _ := scrubbedLog(t)
	return Source{Fetch: func(ctx context.Context, at storage.Offset) ([]byte, error) {
		if from <= at && at < to {
			return nil, ErrLacks
		}
		batches, err := fetchFrom(good)(ctx, at)
		first, _ := record.FirstEntry(batches)
		return first, err
	}}
}

// keeps I7, I8
func TestSalvageLosesOnlyWhatNobodyHas(t *testing.T) {
	silent := Source{Fetch: func(context.Context, storage.Offset) ([]byte, error) { return nil, io.EOF }}
	for name, c := range map[string]struct {
		sources []Source
		want    string
	}{
		"alone":                 {nil, "[{1 6 missing}]"},
		"different holes":       {[]Source{sourceLacking(t, 0, 3), sourceLacking(t, 3, 7)}, "[]"},
		"overlapping holes":     {[]Source{sourceLacking(t, 0, 4), sourceLacking(t, 2, 7)}, "[{2 4 missing}]"},
		"a needless silent one": {[]Source{silent, sourceLacking(t, 0, 1)}, "[]"},
		"a silent one":          {[]Source{silent, sourceLacking(t, 2, 3)}, "refused"},
	} {
		l, _, _ := scrubbedLog(t)
		zeroBatches(t, l, 1, 6)
		before := segmentBytes(t, l)
		losses := []LostRange{}
		err := Salvage(t.Context(), l, 0, c.sources, func(loss LostRange) error {
			losses = append(losses, loss)
			return nil
		})
		got := fmt.Sprint(losses)
		if err != nil && segmentBytes(t, l) == before && len(losses) == 0 {
			got = "refused"
		}
		if got != c.want || l.Whole() != (err == nil) {
			t.Errorf("%s: %s, want %s: %v", name, got, c.want, err)
		}
		if err != nil {
			continue
		}
		left := storage.Offset(0)
		storagetest.EachEntry(t, l.LogSegments()[0], func(record.Entry) error { left++; return nil })
		for _, loss := range losses {
			left += loss.To - loss.From
		}
		if left != 7 {
			t.Errorf("%s: %d of 7 batches are kept or reported", name, left)
		}
	}
}

// A flipped bit costs a log without other replicas one batch at most, and none if it lies in the base offset or the leader epoch.
func TestSalvageKeepsEveryIntactBatch(t *testing.T) {
	good, _, _ := scrubbedLog(t)
	var starts []int64
	size := int64(0)
	storagetest.EachEntry(t, good.LogSegments()[0], func(e record.Entry) error {
		starts, size = append(starts, size), size+int64(len(e))
		return nil
	})
	for n, start := range starts {
		for at := range int64(record.HeaderSize + 1) {
			l, _, _ := scrubbedLog(t)
			flipBits(t, l.LogSegments()[0], start+at, 1)
			var losses []LostRange
			storagetest.Must(t, Salvage(t.Context(), l, 0, nil, func(loss LostRange) error { losses = append(losses, loss); return nil }))
			if restorable := at < 8 || (12 <= at && at < 16); restorable {
				if len(losses) > 0 || segmentBytes(t, l) != segmentBytes(t, good) {
					t.Errorf("batch %d, byte %d: not restored: %v", n, at, losses)
				}
			} else if len(losses) != 1 || losses[0].From != storage.Offset(n) || losses[0].To != storage.Offset(n+1) {
				t.Errorf("batch %d, byte %d: lost %v", n, at, losses)
			}
			l.Abandon()
		}
	}
}

func TestSalvageChangesNothingBeforeTheLossIsRecorded(t *testing.T) {
	l, _, _ := scrubbedLog(t)
	zeroBatches(t, l, 1, 2)
	before := segmentBytes(t, l)
	err := Salvage(t.Context(), l, 0, nil, func(LostRange) error { return io.EOF })
	if !errors.Is(err, io.EOF) || segmentBytes(t, l) != before {
		t.Errorf("the segment was changed, or the error is %v", err)
	}
}

// Zeros that end inside a base offset leave a batch with a valid CRC, which claims to be the first.
func TestSalvageKeepsNoBatchWithAZeroedBaseOffset(t *testing.T) {
	l, _, _ := scrubbedLog(t)
	s := l.LogSegments()[0]
	first, err := record.FirstEntry([]byte(segmentBytes(t, l)))
	storagetest.Must(t, err)
	f, err := s.Acquire()
	storagetest.Must(t, err)
	const baseOffsetBytes = 8
	storagetest.Must(t, storagetest.ErrOf(f.WriteAt(make([]byte, len(first)+baseOffsetBytes), 0)))
	s.Release()
	storagetest.Must(t, Salvage(t.Context(), l, 0, nil, func(LostRange) error { return nil }))
	if kept, err := record.FirstEntry([]byte(segmentBytes(t, l))); err != nil || kept.BaseOffset() != 2 {
		t.Errorf("the log begins with the batch %x, want that of offset 2: %v", kept, err)
	}
}

// sourceWithout is a replica whose cleaner has removed the batch at an offset, and that is damaged from another offset on.
func sourceWithout(t *testing.T, removed, damagedFrom storage.Offset) Source {
	source := sourceLacking(t, damagedFrom, 100)
	return Source{Fetch: func(ctx context.Context, at storage.Offset) ([]byte, error) {
		if at == removed {
			at++
		}
		return source.Fetch(ctx, at)
	}}
}

// The batch that the source has removed may be the tombstone of a key that this log still has. keeps I9
func TestSalvageMixesStagesOfCompactionOnlyAsALastResort(t *testing.T) {
	silent := Source{Fetch: func(context.Context, storage.Offset) ([]byte, error) { return nil, io.EOF }}
	for name, c := range map[string]struct {
		sources []Source
		want    string
	}{
		"a whole replica":  {[]Source{sourceWithout(t, 3, 100)}, "refused"},
		"a silent replica": {[]Source{sourceWithout(t, 3, 8), silent}, "refused"},
		"no whole replica": {[]Source{sourceWithout(t, 3, 8)}, "1 reported"},
		"the same batches": {[]Source{sourceLacking(t, 0, 3), sourceLacking(t, 3, 7)}, "0 reported"},
	} {
		l, _, _ := scrubbedLog(t)
		cfg := l.Config()
		cfg.Compact = true
		l.SetConfig(cfg)
		zeroBatches(t, l, 1, 6)
		reported := 0
		err := Salvage(t.Context(), l, 0, c.sources, func(LostRange) error { reported++; return nil })
		got := fmt.Sprint(reported, " reported")
		if err != nil && reported == 0 && !l.Whole() {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s: %v", name, got, c.want, err)
		}
	}
}

// The log's epochs were derived without the missing batch, so they do not fit it.
func TestAGapIsNotKeptIfAnInSyncReplicaHasRecordsThere(t *testing.T) {
	leader := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	follower := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	for offset, epoch := range []storage.Epoch{0, 1, 1} {
		builder := record.NewBuilder()
		builder.Add(record.Record{})
		b := record.Batch(must.Get(builder.Batch(nil)))
		b.SetBaseOffset(storage.Offset(offset))
		b.SetLeaderEpoch(epoch)
		must.Get(leader.AppendAsFollower(b))
		if offset != 1 {
			must.Get(follower.AppendAsFollower(b))
		}
	}
	storagetest.Must(t, follower.MarkDamaged(follower.LogSegments()[0], io.ErrUnexpectedEOF))

	sources := []Source{{Fetch: fetchFrom(leader), InSync: true}}
	err := Salvage(t.Context(), follower, 0, sources, func(LostRange) error { return errLeaderDecides })
	if !errors.Is(err, errReplicaDiffers) || follower.Whole() {
		t.Errorf("got %v; whole: %v", err, follower.Whole())
	}
}
