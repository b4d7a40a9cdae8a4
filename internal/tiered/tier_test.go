package tiered

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// The broker crashes before and after each write to the remote metadata and the store, and its disk loses what was not synced.
func TestCrashAtEveryStep(t *testing.T) {
	for seed := range uint64(golden.Scale(1, 20)) {
		for step, crashed := 0, true; crashed && !t.Failed(); step++ {
			t.Run(fmt.Sprintf("seed=%d,step=%d", seed, step), func(t *testing.T) {
				w := newWorld()
				b := w.newBroker(t)
				b.fill(seed, 20, 400)
				middle, deleted := b.log.EndOffset()/2, storage.Offset(0)
				run := func() error {
					if err := b.work(); err != nil {
						return err
					}
					deleted = middle
					must(t, storagetest.ErrOf(b.log.DeleteRecords(middle)))
					return b.work()
				}
				w.stepsLeft = step
				if err := run(); !errors.Is(err, errCrashed) {
					crashed = false
					must(t, err)
				}
				w.stepsLeft, b.disk = -1, b.disk.AfterCrash(seed+uint64(step))
				b.epoch++
				if b.start(w); b.log.StartOffset() > deleted {
					t.Fatalf("the log starts at %d, want at most %d", b.log.StartOffset(), deleted)
				}
				b.compare()
				if w.late != nil && seed%2 == 0 {
					w.commit(w.late)
				}
				must(t, run())
				maps.Copy(w.objects, w.inFlight)
				b.skipLateArrivalWait()
				must(t, b.work())
				b.compare()
				left := b.catalog.segments(b.namedPartition, func(segment) bool { return true })
				if len(w.objects) != 3*len(left) || len(b.log.Segments()) != 1 || b.log.StartOffset() != middle {
					t.Errorf("%d objects of %d segments, %d local segments, start %d", len(w.objects), len(left), len(b.log.Segments()), b.log.StartOffset())
				}
				for _, s := range left {
					if s.state != copyFinished || s.End <= middle {
						t.Errorf("segment %d to %d is left in state %d", s.Base, s.End, s.state)
					}
				}
			})
		}
	}
}

func TestSegmentsOfSeveralBlocks(t *testing.T) {
	b := newWorld().newBroker(t)
	cfg := b.twin.Config()
	cfg.SegmentBytes = blockBytes * 5 / 4
	b.twin.SetConfig(cfg)
	b.configure(func(c *storage.Config) { c.SegmentBytes = cfg.SegmentBytes })
	b.fill(1, 70, 60_000)
	if must(t, b.work()); remotelog.Of(b.log).Status().Bytes <= blockBytes {
		t.Fatalf("%+v", remotelog.Of(b.log).Status())
	}
	b.compare()
}

func TestOpenTransactionStaysLocal(t *testing.T) {
	b := newWorld().newBroker(t)
	b.fill(1, 20, 400)
	stable := b.log.EndOffset()
	b.addRecords(rand.New(rand.NewPCG(1, 1)), 1<<40, 10)
	b.fill(2, 20, 400)
	must(t, b.work())
	if s := remotelog.Of(b.log).Status(); s.CopiedEnd == 0 || s.CopiedEnd > stable || s.LocalStart != s.CopiedEnd || s.LagSegments == 0 {
		t.Errorf("%+v with the last stable offset at %d", s, stable)
	}
}

// The new leader lacks records that the old one uploaded, and writes others at their offsets.
func TestUncleanElection(t *testing.T) {
	w := newWorld()
	old, b := w.newBroker(t), w.newBroker(t)
	old.fill(1, 13, 400)
	b.fill(1, 13, 400)
	old.fill(2, 30, 400)
	must(t, old.work())
	b.epoch++
	b.fill(3, 30, 400)
	if must(t, b.work()); len(b.log.Segments()) != 1 || b.log.StartOffset() != 0 {
		t.Errorf("%+v", remotelog.Of(b.log).Status())
	}
	b.compare()
}

func TestRetentionCountsBothTiers(t *testing.T) {
	w := newWorld()
	b := w.newBroker(t)
	b.fill(1, 40, 400)
	must(t, b.work())
	b.configure(func(c *storage.Config) { c.RetentionBytes = 6000 })
	must(t, b.work())
	if s := remotelog.Of(b.log).Status(); s.Bytes+b.log.Size() < 6000 || s.Bytes+b.log.Size() >= 8000 || len(w.objects) != 3*s.Segments {
		t.Errorf("%+v, %d local bytes, %d objects", s, b.log.Size(), len(w.objects))
	}
	b.compare()
	b.configure(func(c *storage.Config) { c.RetentionMs = 1 })
	if must(t, b.work(), b.work()); len(w.objects) > 0 || b.log.StartOffset() != b.log.EndOffset() {
		t.Errorf("%d objects are left, and the log starts at %d", len(w.objects), b.log.StartOffset())
	}
}

func TestDamagedObjectIsAnError(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"missing": func([]byte) []byte { return nil },
		"short":   func(p []byte) []byte { return p[:len(p)-1] },
		"changed": func(p []byte) []byte { p[7]++; return p }, // of a batch, a byte that its own checksum does not cover
	} {
		for _, suffix := range []string{logSuffix, manifestSuffix} {
			w := newWorld()
			b := w.newBroker(t)
			b.fill(1, 20, 400)
			must(t, b.work())
			for key, p := range w.objects {
				if strings.HasSuffix(key, suffix) && strings.Contains(key, "/00000000000000000000-") {
					w.objects[key] = damage(p)
				}
			}
			_, _, err := readAt(b.log, 0, 1<<20)
			if _, lookupErr := b.log.OffsetForTime(0); !errors.As(err, new(*storage.RemoteError)) || lookupErr == nil {
				t.Errorf("%s %s: read: %v, lookup: %v", name, suffix, err, lookupErr)
			}
		}
	}
}

func TestLostMetadataIsAnError(t *testing.T) {
	b := newWorld().newBroker(t)
	b.fill(1, 20, 400)
	must(t, b.work())
	b.catalog = newCatalog(newWorld(), 1)
	if err := b.inform(); err == nil || b.log.StartOffset() != 0 {
		t.Errorf("%v, and the log starts at %d", err, b.log.StartOffset())
	}
	if _, _, err := readAt(b.log, 0, 1); !errors.As(err, new(*storage.RemoteError)) {
		t.Error(err)
	}
}

func TestReaderDoesNotWaitForAHungStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		b := w.newBroker(t)
		b.fill(1, 20, 400)
		must(t, b.work())
		w.hang = make(chan struct{})
		if _, _, err := readAt(b.log, 0, 1); !errors.Is(err, storage.ErrRemotePending) {
			t.Error(err)
		}
		b.fill(2, 5, 400)
		close(w.hang)
		b.compare()
	})
}

func FuzzEvent(f *testing.F) {
	for kind := range uint32(2) {
		e := event{kind: kind, segment: remotelog.Segment{End: 5, Epochs: []storage.EpochEntry{{Epoch: 1}}, Locator: locator{}.encode()}}
		f.Add(e.encode(1, time.UnixMilli(1)))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		if e, err := decodeEvent(p); err == nil && e.kind <= updateRecord {
			if again, err := decodeEvent(e.encode(1, time.UnixMilli(1))); err != nil || !reflect.DeepEqual(again, e) {
				t.Errorf("%+v became %+v: %v", e, again, err)
			}
		}
	})
}

func TestMaxTimestampIsLocalAsInKafka(t *testing.T) {
	b := newWorld().newBroker(t)
	b.add(record.AppendEndTxnMarker(nil, 1<<40, 0, true, 0, 1_000_000), storage.FromCoordinator)
	b.fill(1, 20, 400)
	must(t, b.work())
	if at, err := b.log.OffsetOfMaxTimestamp(); err != nil || at.Offset < max(b.log.LocalStartOffset(), 1) {
		t.Errorf("%+v, %v", at, err)
	}
}
