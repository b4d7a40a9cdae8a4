package cleaner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// Batches that are larger than a unit of the pipe, in bytes, records, or once inflated, are cleaned like others; also when the map is
// full in the middle of one.
func TestCleanLargeBatches(t *testing.T) {
	for _, c := range []struct {
		workers int
		keys    int64
	}{{workerCount, 7_000}, {0, 1 << 20}, {workerCount, 1 << 20}, {0, 7_000}}[:golden.Scale(1, 4)] {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			cfg := storagetest.Config()
			cfg.Compact, cfg.Delete, cfg.SegmentBytes, cfg.MaxMessageBytes = true, false, 6<<20, 6<<20
			l := storagetest.Open(t, storagetest.NewMem(t), cfg)
			defer l.Abandon()
			written, latest := map[Offset]string{}, map[string]Offset{}
			put := func(codec record.Codec, records, value int) {
				b := record.NewBuilder()
				b.Codec = codec
				for i := range records {
					o := l.EndOffset() + Offset(i)
					key := fmt.Sprint("k", (int(o)*7)%15_000)
					if i%5 == 0 {
						key = "often"
					}
					b.Add(record.Record{Timestamp: 1, Key: []byte(key), Value: make([]byte, value)})
					written[o], latest[key] = key, o
				}
				out, err := b.Batch(nil)
				if err == nil {
					_, err = l.Append(out, storage.AppendOptions{})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			for range golden.Scale(1, 2) {
				put(record.None, chunkRecords+100, 0)
				put(record.Zstd, 100, parallelDecompressMax/90)
				put(record.None, 10, chunkBytes/8)
				put(record.LZ4, chunkRecords+1, 10)
				put(record.Zstd, 100, 100_000)                // it is streamed
				put(record.None, 10, parallelDecompressMax/9) // it is read alone
				put(record.None, 3, 10)
			}
			if err := l.Roll(); err != nil {
				t.Fatal(err)
			}
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			first, rounds := Offset(0), 0
			for limit := l.EndOffset(); first < limit; rounds++ {
				round := cleanRound{memory: c.keys * mapSlotSize, loadFactor: 0.9, workers: c.workers}
				end, _, err := round.run(t.Context(), l, first, limit, 1000)
				if err != nil || end <= first {
					t.Fatalf("cleaned from %d to %d: %v", first, end, err)
				}
				first = end
			}
			if rounds > 1 != (c.keys < 10_000) {
				t.Errorf("%d rounds", rounds)
			}
			got := map[string]Offset{}
			var r record.Reader
			for _, s := range l.LogSegments() {
				storagetest.EachEntry(t, s, func(e record.Entry) error {
					if err := e.Check(); err != nil {
						return err
					}
					if err := r.ResetEntry(e, decompressedBatchMax); err != nil {
						return err
					}
					for r.Next() {
						key := string(r.Record().Key)
						if written[r.Record().Offset] != key {
							t.Errorf("offset %d has key %s", r.Record().Offset, key)
						}
						got[key] = r.Record().Offset
					}
					return r.Err()
				})
			}
			if !maps.Equal(got, latest) {
				t.Errorf("%d keys are left, want %d", len(got), len(latest))
			}
		})
	}
}

func TestAStreamedKeyHasTheHashOfAWholeOne(t *testing.T) {
	m, w, b := &offsetMap{key: sipKey{1, 2}}, newWorker(), record.NewBuilder()
	b.Codec = record.LZ4
	long := strings.Repeat("k", 5<<20)
	var got, want []hashedKey
	for i, key := range []string{long + "a", "short", long + "b", ""} {
		b.Add(record.Record{Key: []byte(key)})
		want = append(want, m.hashed([]byte(key), Offset(i), true))
	}
	must.Succeed(t, w.eachKey(m, record.Entry(must.Get(b.Batch(nil))), decompressedBatchMax, func(key []byte, k hashedKey) bool {
		if len(key) >= len(long) {
			t.Error("a long key was held whole")
		}
		got = append(got, k)
		return true
	}))
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
