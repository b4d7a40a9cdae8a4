package tiered

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// divergedLeaders share a beginning. The old one has uploaded more records, which the new one never had.
func divergedLeaders(t *testing.T, w *world) (old, b *broker) {
	old, b = w.newBroker(t), w.newBroker(t)
	old.fill(1, 13, 400)
	b.fill(1, 13, 400)
	old.fill(2, 80, 400)
	must(t, old.work())
	b.epoch++
	b.fill(3, 10, 400)
	return old, b
}

// The remote metadata's leader has restarted, and its high watermark hides the new leader's uploads for a while.
func TestDeletionInAnotherHistoryDoesNotMoveTheLogStart(t *testing.T) {
	w := newWorld()
	old, b := divergedLeaders(t, w)
	must(t, storagetest.ErrOf(old.log.DeleteRecords(old.log.EndOffset())), old.work())
	behind := &world{batches: slices.Clone(w.batches)}
	must(t, b.catalog.refresh(b.ctx), b.inform(), b.work())
	diverged := remotelog.Of(b.log).Status().LocalStart
	for diverged > 0 && b.log.Epochs().At(diverged-1) == b.epoch {
		diverged--
	}
	if diverged == b.log.LocalStartOffset() {
		t.Fatal("no record of the new epoch is only remote")
	}
	b.catalog = newCatalog(behind, 1)
	must(t, b.catalog.refresh(b.ctx))
	if err := b.inform(); err == nil || b.log.StartOffset() > diverged {
		t.Errorf("%v; the log starts at %d, and its own records at %d", err, b.log.StartOffset(), diverged)
	}
}

func TestRetentionRemovesSegmentsOfAnotherHistory(t *testing.T) {
	w := newWorld()
	_, b := divergedLeaders(t, w)
	must(t, b.work())
	b.configure(func(c *storage.Config) { c.RetentionMs = 1 })
	if must(t, b.work(), b.work()); len(w.objects) > 0 {
		t.Errorf("%d objects are left after all records expired", len(w.objects))
	}
}

// A lateStore lets something happen before the first object arrives, and can lose the answers.
type lateStore struct {
	*world
	before func()
	err    error
}

func (s lateStore) Put(ctx context.Context, key string, content *io.SectionReader, crc uint32) error {
	s.before()
	return errors.Join(s.world.Put(ctx, key, content, crc), s.err)
}

// The next leader gives an upload up while it is under way. Its objects arrive afterwards, and then it fails.
func TestObjectsThatArriveAfterTheirDeletionAreRemoved(t *testing.T) {
	for name, c := range map[string]struct {
		steps int
		err   error
	}{"store": {-1, errCrashed}, "remoteMetadata": {3 * 2, nil}, "cleanup": {4 * 2, nil}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			old, b := w.newBroker(t), w.newBroker(t)
			old.fill(1, 20, 400)
			old.store = lateStore{w, sync.OnceFunc(func() {
				err := b.catalog.refresh(b.ctx)
				if err = errors.Join(err, b.work()); err != nil {
					t.Error(err)
				}
				w.stepsLeft = c.steps
			}), c.err}
			if err := old.work(); !errors.Is(err, errCrashed) || len(w.objects) == 0 {
				t.Fatalf("%v, with %d objects", err, len(w.objects))
			}
			w.stepsLeft = 0
			if storagetest.ErrOf(old.checkFailedUploads()) == nil {
				t.Error("a failed deletion was not reported")
			}
			w.stepsLeft = -1
			late := maps.Clone(w.objects)
			must(t, storagetest.ErrOf(old.checkFailedUploads()), storagetest.ErrOf(old.checkFailedUploads()))
			if len(w.objects) > 0 || len(old.failed) != 1 {
				t.Fatalf("%d objects and %d failed uploads are left", len(w.objects), len(old.failed))
			}
			w.objects, old.failed[0].deleted = late, time.Now().Add(-lateArrivalWait) // the store completes requests that timed out
			if must(t, storagetest.ErrOf(old.checkFailedUploads())); len(w.objects) > 0 || len(old.failed) > 0 {
				t.Errorf("%d objects and %d failed uploads are left", len(w.objects), len(old.failed))
			}
		})
	}
}

func TestCorruptLengthIsNotBuffered(t *testing.T) {
	b := newWorld().newBroker(t)
	b.fill(1, 20, 400)
	u, err := remotelog.Of(b.log).NextUpload(b.highWatermark)
	must(t, err)
	defer u.Release()
	content := make([]byte, 3*logfile.PooledMax)
	binary.BigEndian.PutUint32(content[8:], 1<<30)
	content[16] = 2
	source := &farthest{ReaderAt: strings.NewReader(string(content))}
	u.Bytes = int64(len(content))
	u.Content = io.NewSectionReader(source, 0, u.Bytes)
	if _, _, err := buildManifest(b.ctx, u); !errors.As(err, new(*storage.CorruptError)) || source.end > logfile.PooledMax {
		t.Errorf("%v after reading %d bytes", err, source.end)
	}
}

type farthest struct {
	io.ReaderAt
	end int64
}

func (f *farthest) ReadAt(p []byte, pos int64) (int, error) {
	f.end = max(f.end, pos+int64(len(p)))
	return f.ReaderAt.ReadAt(p, pos)
}

// The replica starts after a segment that ends inside a transaction, and restarts before it has fetched anything.
func TestNewReplicaGetsProducersAndEpochs(t *testing.T) {
	const producer = 1 << 40
	w := newWorld()
	leader, b := w.newBroker(t), w.newBroker(t)
	for _, b := range []*broker{leader, b} {
		b.configure(func(c *storage.Config) { c.LocalRetentionBytes = -1 })
	}
	leader.fill(1, 10, 400)
	leader.epoch++
	first := leader.log.EndOffset()
	leader.addRecords(rand.New(rand.NewPCG(1, 1)), producer, 10)
	leader.fill(2, 20, 400)
	leader.add(record.AppendEndTxnMarker(nil, producer, 0, false, 0, 1), storage.FromCoordinator)
	must(t, leader.work())
	s := leader.catalog.segments(leader.namedPartition, func(s segment) bool { return s.End > first })[0]
	start, err := b.stateAt(b.ctx, b.namedPartition, s.Segment, s.End)
	must(t, err, b.log.StartAfterRemote(start))
	b.disk = b.disk.AfterCrash(1)
	b.start(w)
	p, known := b.log.Producers().Get(producer)
	if !known || p.CurrentTxnStart != first || b.log.StartOffset() != 0 || b.log.EndOffset() != s.End {
		t.Errorf("producer %+v, want a transaction from %d; offsets %d to %d", p, first, b.log.StartOffset(), b.log.EndOffset())
	}
	for o := range s.End {
		if got, want := b.log.Epochs().At(o), leader.log.Epochs().At(o); got != want {
			t.Fatalf("offset %d has epoch %d, want %d", o, got, want)
		}
	}
}

func TestQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 10_000
		b := newWorld().newBroker(t)
		b.copyQuota, b.fetchQuota = ratelimit.New(func() int64 { return rate }), ratelimit.New(func() int64 { return rate })
		b.fill(1, 200, 600)
		for _, step := range []func(){func() { must(t, b.work()) }, b.compare} {
			began := time.Now()
			step()
			if took, least := time.Since(began), time.Duration(remotelog.Of(b.log).Status().Bytes-64<<10)*time.Second/rate; least <= 0 || took < least-time.Millisecond {
				t.Errorf("took %v, want at least %v", took, least)
			}
		}
		time.Sleep(time.Hour) // for the loads in the background
	})
}

func TestReplicaWithAnotherStoreKeepsItsSegments(t *testing.T) {
	w := newWorld()
	leader, b := w.newBroker(t), w.newBroker(t)
	leader.fill(1, 20, 400)
	b.fill(1, 20, 400)
	b.store = newWorld()
	must(t, leader.work(), b.catalog.refresh(b.ctx))
	err := b.inform()
	must(t, storagetest.ErrOf(b.log.DeleteOldestSegments(b.log.EndOffset(), 100)))
	if s := remotelog.Of(b.log).Status(); err == nil || objectstore.Damaged(err) || s.LocalStart != 0 || s.Unconfirmed == "" {
		t.Errorf("%v, %+v", err, s)
	}
	b.store, w.reads = w, 0
	must(t, b.inform(), b.inform(), storagetest.ErrOf(b.log.DeleteOldSegments(b.log.EndOffset())))
	if s := remotelog.Of(b.log).Status(); s.LocalStart != s.CopiedEnd || s.Unconfirmed != "" || w.reads != 2*s.Segments {
		t.Errorf("%+v after %d reads", s, w.reads)
	}
}
