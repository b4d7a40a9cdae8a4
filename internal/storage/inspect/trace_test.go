package inspect

import (
	"errors"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestTraceLeadsFromTheIndexToTheBatch(t *testing.T) {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	defer l.Abandon()
	const end = 100
	for i := range int64(end) {
		b := record.NewBuilder()
		b.Add(record.Record{Timestamp: 1000 + 10*i})
		batch, err := b.Batch(nil)
		storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
	}
	for o := range storage.Offset(end) {
		byOffset, err1 := TraceOffset(l, o, end)
		byTime, err2 := TraceTime(l, 995+10*int64(o), end)
		storagetest.Must(t, err1, err2)
		for _, got := range []*LookupTrace{byOffset, byTime} {
			scan := got.Scanned // three batches lie between index entries
			if got.Offset != o || len(scan) > 4 || scan[len(scan)-1].BaseOffset != o || scan[0].Pos != got.OffsetIndex.Result || len(got.OffsetIndex.Probes) == 0 {
				t.Fatalf("offset %d: %+v", o, got)
			}
		}
	}
	if got, err := TraceOffset(l, 50, 50); got != nil || err != nil {
		t.Errorf("at the limit: %+v, %v", got, err)
	}
	if _, err := TraceOffset(l, end+1, end); !errors.As(err, new(*storage.OutOfRangeError)) {
		t.Errorf("beyond the end: %v", err)
	}
}

func TestTracePassesRemovedRecords(t *testing.T) {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	defer l.Abandon()
	b := record.NewBuilder()
	b.AddAt(0, record.Record{})
	b.AddAt(5, record.Record{})
	batch, err := b.Batch(nil)
	storagetest.Must(t, err, storagetest.ErrOf(l.AppendAsFollower(batch)))
	if got, err := TraceOffset(l, 1, 6); err != nil || got.Offset != 5 || !got.Removed {
		t.Errorf("%+v, %v", got, err)
	}
}
