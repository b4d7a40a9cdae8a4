package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func (b *broker) setErasure(set *erasedkeys.Set) {
	b.configure(func(c *storage.Config) { c.Filter = set.BatchFilter() })
	cfg := b.twin.Config()
	cfg.Filter = set.BatchFilter()
	b.twin.SetConfig(cfg)
}

// eraseAll does a leader's work until the remote metadata says that the store has no erased record.
func (b *broker) eraseAll() error {
	b.publish = b.inform
	for progress, rounds := new(eraseProgress), 0; rounds < 1000; rounds++ {
		if left, _ := b.catalog.unerased(b.namedPartition, erasedkeys.Of(b.log)); len(left) == 0 {
			return nil
		}
		if err := b.work(); err != nil {
			return err
		}
		if _, err := b.erase(b.catalog, b.leadership, progress); err != nil {
			return err
		}
	}
	return errors.New("the erasure does not end")
}

func (w *world) holds(text string) bool {
	for _, content := range w.objects {
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

func TestEraseCrashesAtEveryStep(t *testing.T) {
	for seed := range uint64(golden.Scale(1, 5)) {
		for step, crashed := 0, true; crashed && !t.Failed(); step++ {
			t.Run(fmt.Sprintf("seed=%d,step=%d", seed, step), func(t *testing.T) {
				w := newWorld()
				b := w.newBroker(t)
				b.fill(seed, 16, 400)
				must(t, b.work())
				set := erasedkeys.NewSet(storagetest.EraseRequest(b.log, "key-0"))
				if b.setErasure(set); !w.holds("key-0") {
					t.Fatal("the store has nothing to erase")
				}
				must(t, cleaner.ApplyFilter(b.ctx, b.twin, nil), cleaner.ApplyFilter(b.ctx, b.log, nil))
				w.stepsLeft = step
				if err := b.eraseAll(); !errors.Is(err, errCrashed) {
					crashed = false
					must(t, err)
				}
				w.stepsLeft, b.disk = -1, b.disk.AfterCrash(seed+uint64(step))
				b.epoch++
				b.start(w)
				if b.setErasure(set); w.late != nil && step%4 < 2 {
					w.commit(w.late)
				}
				for o := range b.twin.EndOffset() {
					if got, _, err := readAt(b.log, o, 1); err != nil || bytes.Contains(got, []byte("key-0")) {
						t.Fatalf("a read at %d gives an erased record, or %v", o, err)
					}
				}
				reads := w.reads
				if must(t, b.eraseAll()); !crashed && w.reads != reads {
					t.Errorf("the next leader read the store %d times", w.reads-reads)
				}
				must(t, b.catalog.refresh(b.ctx), b.inform())
				if b.compare(); w.holds("key-0") || !w.holds("key-1") || b.log.StartOffset() != 0 {
					t.Errorf("the store has the wrong keys, or the log starts at %d", b.log.StartOffset())
				}
			})
		}
	}
}

func TestEraseFromSegmentsOfSeveralBlocks(t *testing.T) {
	w := newWorld()
	b := w.newBroker(t)
	for _, l := range []*storage.Log{b.log, b.twin} {
		cfg := l.Config()
		cfg.SegmentBytes, cfg.MaxMessageBytes, cfg.IndexBytesMax = 3*blockBytes, 3*blockBytes, 1<<20
		l.SetConfig(cfg)
	}
	b.fill(1, 12, blockBytes*3/4)
	must(t, b.work())
	b.setErasure(erasedkeys.NewSet(storagetest.EraseRequest(b.log, "key-0")))
	must(t, cleaner.ApplyFilter(b.ctx, b.twin, nil), cleaner.ApplyFilter(b.ctx, b.log, nil), b.eraseAll())
	if b.compare(); w.holds("key-0") || !w.holds("key-1") {
		t.Error("the store has the wrong keys")
	}
}

// An upload can wait long for the copy quota. The remote metadata does not show it yet, so a scan meanwhile finds the store clean.
func TestAWaitingUploadBringsNoErasedRecordBack(t *testing.T) {
	for _, replacement := range []bool{false, true} {
		t.Run(fmt.Sprint("replacement=", replacement), func(t *testing.T) {
			w := newWorld()
			b := w.newBroker(t)
			b.fill(1, 16, 400)
			requests := []*erasedkeys.Request{storagetest.EraseRequest(b.log, "key-0")}
			erase := func() {
				b.setErasure(erasedkeys.NewSet(requests...))
				must(t, cleaner.ApplyFilter(b.ctx, b.twin, nil), cleaner.ApplyFilter(b.ctx, b.log, nil))
			}
			if replacement {
				must(t, b.work())
				erase()
			}
			var before map[string][]byte
			b.permit = func(deleting bool) error { // an upload calls it when it has chosen its content
				if !deleting && before == nil {
					before, requests = maps.Clone(w.objects), append(requests, storagetest.EraseRequest(b.log, "key-1", "key-2"))
					erase()
				}
				return nil
			}
			if b.publish = b.inform; replacement {
				for progress := new(eraseProgress); before == nil; {
					must(t, storagetest.ErrOf(b.erase(b.catalog, b.leadership, progress)))
				}
			}
			must(t, b.work())
			for key, content := range w.objects {
				if before[key] == nil && (bytes.Contains(content, []byte("key-1")) || bytes.Contains(content, []byte("key-2"))) {
					t.Errorf("%s was written after the erasure, and has its records", key)
				}
			}
			must(t, b.eraseAll(), b.catalog.refresh(b.ctx), b.inform())
			if b.compare(); w.holds("key-0") || w.holds("key-1") {
				t.Error("the store has erased keys")
			}
		})
	}
}

// An upload that has begun before the request still has the records. So the erasure is pending, and no scan succeeds, until it is replaced.
func TestAnErasureWaitsForAnUploadInFlight(t *testing.T) {
	w := newWorld()
	b := w.newBroker(t)
	b.fill(1, 20, 400)
	set := erasedkeys.NewSet(storagetest.EraseRequest(b.log, "key-0"))
	check := func(when string, wantDone bool) {
		pending, _ := b.catalog.unerased(b.namedPartition, set)
		found, _, err := b.countErasedSegments(b.ctx, b.catalog, b.namedPartition, set, set.Filter(b.Partition))
		if clean := found == 0 && err == nil; clean != wantDone || (len(pending) == 0) != wantDone {
			t.Errorf("%s, %d segments are pending, and a scan finds %d records: %v", when, len(pending), found, err)
		}
	}
	request := sync.OnceFunc(func() {
		b.setErasure(set)
		check("during the upload", false)
	})
	b.store = delayingStore{w, func(context.Context) error {
		request()
		return nil
	}}
	must(t, storagetest.ErrOf(b.deleteAndUpload(b.catalog, b.leadership)))
	check("after the upload", false)
	must(t, cleaner.ApplyFilter(b.ctx, b.log, nil), b.eraseAll(), b.catalog.refresh(b.ctx))
	check("after the erasure", true)
	if w.holds("key-0") {
		t.Error("the store has the erased key")
	}
}
