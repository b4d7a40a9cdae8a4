package tiered

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A delayingStore lets something happen before each object arrives, which can also refuse the object.
type delayingStore struct {
	*world
	before func(context.Context) error
}

func (s delayingStore) Put(ctx context.Context, key string, content *io.SectionReader, crc uint32) error {
	if err := s.before(ctx); err != nil {
		return err
	}
	return s.world.Put(ctx, key, content, crc)
}

func (b *broker) recordedSegments() int {
	return len(b.catalog.segments(b.namedPartition, func(segment) bool { return true }))
}

// leaveLateObjects returns a leader that has abandoned an upload. The upload's objects arrived afterwards, and then its broker died.
func leaveLateObjects(t *testing.T, w *world) *broker {
	old, b := w.newBroker(t), w.newBroker(t)
	old.fill(1, 20, 400)
	abandon := sync.OnceValue(func() error {
		err := errors.Join(b.catalog.refresh(b.ctx), b.work())
		w.stepsLeft = 3 * 2 // for the three objects
		return err
	})
	old.store = delayingStore{w, func(context.Context) error { return abandon() }}
	if err := old.work(); !errors.Is(err, errCrashed) || len(w.objects) != 3 {
		t.Fatalf("%v, with %d objects", err, len(w.objects))
	}
	w.stepsLeft = -1
	return b
}

func TestLateObjectsOfADeadBrokerAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		b := leaveLateObjects(t, w)
		time.Sleep(lateArrivalWait - time.Second)
		if must(t, b.work()); len(w.objects) != 3 || b.recordedSegments() != 1 {
			t.Errorf("before the wait has ended, there are %d objects and %d segments", len(w.objects), b.recordedSegments())
		}
		time.Sleep(time.Second)
		if must(t, b.work()); len(w.objects) > 0 || b.recordedSegments() > 0 {
			t.Errorf("%d objects and %d segments are left", len(w.objects), b.recordedSegments())
		}
	})
}

func TestTheNextLeaderDeletesLateObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		leaveLateObjects(t, w)
		b := w.newBroker(t)
		if must(t, b.work()); len(w.objects) > 0 {
			t.Errorf("%d objects are left", len(w.objects))
		}
		time.Sleep(lateArrivalWait)
		if must(t, b.work()); b.recordedSegments() > 0 {
			t.Error("the abandoned upload is still recorded")
		}
	})
}

func TestAnErasureDeletesLateObjectsWithoutWaiting(t *testing.T) {
	w := newWorld()
	b := leaveLateObjects(t, w)
	b.fill(1, 20, 400)
	must(t, b.work())
	set := erasedkeys.NewSet(storagetest.EraseRequest(b.log, "key-0"))
	b.setErasure(set)
	scan := func() error {
		_, _, err := b.countErasedSegments(b.ctx, b.catalog, b.namedPartition, set, set.Filter(b.Partition))
		return err
	}
	if err := scan(); err == nil || !strings.Contains(err.Error(), "abandoned upload") {
		t.Errorf("a scan ends with %v", err)
	}
	if must(t, b.eraseAll(), scan()); w.holds("key-0") {
		t.Error("the store still has the key")
	}
	if len(b.catalog.segments(b.namedPartition, segment.awaitsLateObjects)) != 1 {
		t.Error("the erasure has ended the wait for late objects")
	}
}

func TestASlowUploadLastsOnlyWhileItsBrokerLeads(t *testing.T) {
	const uploadTime = 4 * lateArrivalWait
	for name, deposed := range map[string]bool{"leads": false, "deposed": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				b := w.newBroker(t)
				b.fill(1, 20, 400)
				b.store = delayingStore{w, func(ctx context.Context) error {
					b.deposed.Store(deposed)
					timing.Sleep(ctx, uploadTime)
					return ctx.Err()
				}}
				began := time.Now()
				_, err := b.deleteAndUpload(b.catalog, b.leadership)
				wantTime, wantSegments, wantErr := uploadTime, 1, error(nil)
				if deposed {
					wantTime, wantSegments, wantErr = leadershipCheckInterval, 0, errNoLongerLeads
				}
				if !errors.Is(err, wantErr) {
					t.Errorf("the upload ended with %v", err)
				}
				finished := b.catalog.segments(b.namedPartition, segment.isFinished)
				if time.Since(began) != wantTime || len(finished) != wantSegments || len(w.objects) != 3*wantSegments {
					t.Errorf("after %v, there are %d finished segments and %d objects", time.Since(began), len(finished), len(w.objects))
				}
			})
		})
	}
}

func TestAStoreThatRefusesUploadsEndsARoundOfErasure(t *testing.T) {
	w := newWorld()
	b := w.newBroker(t)
	b.fill(1, 20, 400)
	b.setErasure(erasedkeys.NewSet(storagetest.EraseRequest(b.log, "key-0")))
	must(t, cleaner.ApplyFilter(b.ctx, b.log, nil))
	b.store = delayingStore{w, func(context.Context) error { return errCrashed }}
	for round, progress := 0, new(eraseProgress); round < 3; round++ {
		if _, err := b.deleteAndUpload(b.catalog, b.leadership); !errors.Is(err, errCrashed) {
			t.Fatalf("the upload ended with %v", err)
		}
		if more, err := b.erase(b.catalog, b.leadership, progress); more || err != nil {
			t.Errorf("round %d: the task does not back off: more is %v, and the error is %v", round, more, err)
		}
	}
}
