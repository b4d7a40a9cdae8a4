package cleaner

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// TestReadRecordsSkipsWhatWasErased checks I26 of package storage: before the rewrite, after it, on a follower and after a restart.
func TestReadRecordsSkipsWhatWasErased(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 0))
		files, cfg := storagetest.NewMem(t), storagetest.Config()
		cfg.SegmentBytes = 400
		l := storagetest.Open(t, files, cfg)
		var kept []Offset
		for range 25 {
			b := record.NewBuilder()
			for i := range 1 + rng.IntN(3) {
				key := "xxa"[rng.IntN(3)]
				b.Add(record.Record{Key: []byte{key}, Timestamp: 1})
				if key != 'x' {
					kept = append(kept, l.EndOffset()+Offset(i))
				}
			}
			batch, err := b.Batch(nil)
			storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
		}
		everyLog := false
		check := func(l *storage.Log, when string) {
			for range 60 {
				offset := Offset(rng.Int64N(int64(l.EndOffset())))
				o := storage.ReadOptions{MaxBytes: 1 + rng.Int64N(500), Limit: l.EndOffset(), MinOneBatch: true, NoEmptyBatch: everyLog}
				r, err := storage.ReadRecords(l, offset, o)
				storagetest.Must(t, err)
				got, empty := offsetsIn(t, r.Data, offset)
				r.Release()
				first, _ := slices.BinarySearch(kept, offset)
				want := kept[first:]
				switch {
				case r.Exhausted != (len(want) == 0), !r.Exhausted && (empty > 0 || len(got) == 0), empty > 1:
					t.Fatalf("seed %d, %s: a read at %d has %v and %d empty batches, and the log has %v",
						seed, when, offset, got, empty, want)
				case len(got) > len(want) || !slices.Equal(got, want[:len(got)]):
					t.Fatalf("seed %d, %s: a read at %d has %v, and the log has %v", seed, when, offset, got, want)
				}
			}
		}
		erasing := cfg
		erasing.Filter = erasedkeys.NewSet(storagetest.EraseRequest(l, "x")).BatchFilter()
		l.SetConfig(erasing)
		check(l, "before the rewrite")
		storagetest.Must(t, ApplyFilter(t.Context(), l, nil))
		check(l, "after the rewrite")
		followerFiles := storagetest.NewMem(t)
		follower := storagetest.Open(t, followerFiles, cfg)
		for _, s := range l.LogSegments() {
			storagetest.EachEntry(t, s, func(e record.Entry) error { return storagetest.ErrOf(follower.AppendAsFollower(e)) })
		}
		check(follower, "on a follower that does not know the request")
		storagetest.Must(t, l.Close(), follower.Close())
		check(storagetest.Open(t, followerFiles, cfg), "after a restart of the follower")
		l = storagetest.Open(t, files, cfg)
		check(l, "after a restart")
		storagetest.Must(t, l.Files().Remove(".quire-erased"), l.Close())
		everyLog = true
		check(storagetest.Open(t, files, cfg), "in a copy that an older release made")
	}
}

// offsetsIn returns the offsets of a read's records from an offset on, and the number of its empty batches.
func offsetsIn(t *testing.T, d storage.Data, from Offset) (offsets []Offset, empty int) {
	var content []byte
	for _, r := range d.Regions {
		part := make([]byte, r.Len)
		storagetest.Must(t, logfile.ReadFull(r.File, part, r.Pos))
		content = append(content, part...)
	}
	for e, err := record.FirstEntry(content); err == nil; e, err = record.FirstEntry(content) {
		content = content[len(e):]
		if e.Batch().Count() == 0 {
			empty++
		}
		var records record.Scanner
		storagetest.Must(t, records.Reset(e.Batch(), 1<<20))
		for records.Next() {
			if records.Offset() >= from {
				offsets = append(offsets, records.Offset())
			}
		}
	}
	return offsets, empty
}

func TestAFilteredReadReservesItsWholeBatch(t *testing.T) {
	cfg := storagetest.Config()
	cfg.SegmentBytes, cfg.MaxMessageBytes = 6<<20, 6<<20
	l, b := storagetest.Open(t, storagetest.NewMem(t), cfg), record.NewBuilder()
	defer l.Abandon()
	b.Add(record.Record{Key: []byte("x"), Timestamp: 1, Value: make([]byte, 5<<20)})
	batch, err := b.Batch(nil)
	storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
	cfg.Filter = erasedkeys.NewSet(storagetest.EraseRequest(l, "x")).BatchFilter()
	l.SetConfig(cfg)

	var reserved int64
	_, err = l.Read(0, storage.ReadOptions{MaxBytes: 1, Limit: 1, MinOneBatch: true, Reserve: func(bytes int64) error {
		reserved = bytes
		return memory.ErrBusy
	}})
	if !errors.Is(err, memory.ErrBusy) || reserved < int64(len(batch)) {
		t.Errorf("%d bytes were reserved: %v", reserved, err)
	}
}
