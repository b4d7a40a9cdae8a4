package storage_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// One meter follows a log that grows, rolls and is truncated. keeps I40
func TestABacklogIsWhatAReadReturns(t *testing.T) {
	l, random := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config()), rand.New(rand.NewPCG(1, 2))
	defer l.Abandon()
	nearEnd := func() storage.Offset { return max(0, l.EndOffset()-storage.Offset(random.IntN(12))) }
	var meter storage.BacklogMeter
	var offset storage.Offset
	seen := map[bool]int{}
	for step := range 1000 {
		for range 4 {
			switch random.IntN(12) {
			case 0:
				must.Succeed(t, l.Roll())
			case 1:
				must.Succeed(t, l.Truncate(nearEnd()))
			case 2:
				offset = nearEnd()
			default:
				must.Get(l.Append(storagetest.Records(1+random.IntN(4), 1000), storage.AppendOptions{}))
			}
		}
		offset = min(offset, l.EndOffset())
		limit := nearEnd()
		read := func(maxBytes int64, oneBatch bool) (size int64, segment *storage.Segment) {
			d := must.Get(l.Read(offset, storage.ReadOptions{MaxBytes: maxBytes, Limit: limit, MinOneBatch: oneBatch}))
			defer d.Release()
			return d.Size, d.Segment()
		}
		size, segment := read(math.MaxInt64, false)
		first, _ := read(0, true)
		want := storage.Backlog{Bytes: size, FirstBatch: first}
		must.Succeed(t, l.WithSegments(func(all []*storage.Segment) error {
			want.Older = size > 0 && segment != all[storage.SegmentAt(all, limit)]
			return nil
		}))
		if got := must.Get(meter.Measure(l, offset, limit)); got != want {
			t.Fatalf("step %d, offsets %d to %d: %+v, want %+v", step, offset, limit, got, want)
		}
		if size > 0 {
			seen[want.Older]++
			fits, _ := read(first, false)
			if fragment, _ := read(first-1, false); fragment != 0 || fits != first {
				t.Fatalf("step %d: of a batch of %d bytes, a read returns %d, and with a byte less %d", step, first, fits, fragment)
			}
		}
	}
	if seen[false] < 50 || seen[true] < 50 {
		t.Errorf("only %d backlogs in the last segment, and %d in an older one", seen[false], seen[true])
	}
}
