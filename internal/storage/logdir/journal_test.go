package logdir

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// durableWorld has flush.messages=1 on all topics.
func durableWorld(t *testing.T, dirs ...string) *world {
	w := newWorld(t, dirs...)
	w.owner.ConfigFor = func(string) storage.Config {
		c := storage.DefaultConfig()
		c.FlushMessages, c.RetentionMs = 1, -1
		return c
	}
	return w
}

func isJournalFile(name string) bool { return strings.HasPrefix(path.Base(name), ".quire-journal-v1-") }

func batchOf(value string) record.Batch {
	b := record.NewBuilder()
	b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(value[:min(len(value), 20)]), Value: []byte(value)})
	batch, err := b.Batch(nil)
	if err != nil {
		panic(err)
	}
	return batch
}

// valuesOf returns the values from the log start offset on.
func valuesOf(t *testing.T, l *storage.Log) (values []string) {
	storagetest.EachRecord(t, l, func(r *record.Record) {
		if r.Offset >= l.StartOffset() {
			values = append(values, string(r.Value))
		}
	})
	return values
}

// produce appends each value, and waits until it may be acknowledged.
func (w *world) produce(l *storage.Log, values ...string) {
	w.t.Helper()
	for _, v := range values {
		storagetest.Must(w.t, storagetest.ErrOf(l.Append(batchOf(v), storage.AppendOptions{LeaderEpoch: 1})))
		synctest.Wait()
		if l.SafeEnd() != l.EndOffset() {
			w.t.Fatalf("%q is not safe: the safe end is %d, and the log ends at %d", v, l.SafeEnd(), l.EndOffset())
		}
	}
}

func (w *world) journalFiles(dir string) (names []string) {
	for _, name := range storagetest.FileNames(w.fs, dir) {
		if strings.HasPrefix(name, ".quire-journal-") {
			names = append(names, dir+"/"+name)
		}
	}
	return names
}

func (w *world) journalHas(text string) bool { return w.journalHasIn("/a", text) }

func (w *world) journalHasIn(dir, text string) bool {
	return slices.ContainsFunc(w.journalFiles(dir), func(name string) bool { return strings.Contains(storagetest.Get(w.t, w.fs, name), text) })
}

// change rewrites a file in place, and makes that durable.
func (w *world) change(name string, edit func(content []byte) []byte) {
	content := edit([]byte(storagetest.Get(w.t, w.fs, name)))
	f, err := w.fs.OpenFile(name, os.O_RDWR|os.O_TRUNC, 0)
	storagetest.Must(w.t, err)
	storagetest.Must(w.t, storagetest.ErrOf(f.WriteAt(content, 0)), f.Sync(), f.Close())
}

// cutPower stops the Manager, and leaves the first segment of each of these logs empty.
func (w *world) cutPower(logs ...*storage.Log) {
	w.fs = w.fs.AfterCrash(1)
	w.manager.Abort()
	for _, l := range logs {
		w.change(l.Dir()+"/00000000000000000000.log", func([]byte) []byte { return nil })
	}
}

func (w *world) wantValues(l *storage.Log, want ...string) {
	w.t.Helper()
	now := w.manager.Log(l.Partition())
	if now == nil {
		w.t.Fatalf("%s is not open:\n%s", l.Partition(), w.said())
	}
	if got := valuesOf(w.t, now); !slices.Equal(got, want) {
		w.t.Errorf("%s has %.20q, want %.20q", l.Partition(), got, want)
	}
}

// countSyncs counts the fsyncs of files from now on.
func (w *world) countSyncs() *atomic.Int32 {
	var syncs atomic.Int32
	w.fs.FailEvery(nil, func(op, _ string) bool {
		if op == "sync" {
			syncs.Add(1)
		}
		return false
	})
	return &syncs
}

// durable runs a test on a started Manager with the durable log orders-0.
func durable(t *testing.T, test func(t *testing.T, w *world, l *storage.Log), options ...func(*world)) {
	w := durableWorld(t, "/a")
	for _, change := range options {
		change(w)
	}
	w.bubble(func(t *testing.T) { test(t, w, w.create(w.start(), "orders", 0)) })
}

func smallJournal(w *world) { w.o.JournalFileBytes = 2048 }

func TestOneFsyncCoversManyLogs(t *testing.T) {
	durable(t, func(t *testing.T, w *world, _ *storage.Log) {
		var logs []*storage.Log
		for p := range int32(50) {
			logs = append(logs, w.create(w.manager, "many", p))
		}
		syncs := w.countSyncs()
		for _, l := range logs {
			storagetest.Must(t, storagetest.ErrOf(l.AppendAsFollower(batchOf("copied"))))
		}
		for _, l := range logs {
			storagetest.Must(t, l.MakeDurable())
		}
		if synctest.Wait(); syncs.Load() != 1 {
			t.Errorf("%d fsyncs, want 1", syncs.Load())
		}
		w.cutPower(logs...)
		w.start()
		for _, l := range logs {
			w.wantValues(l, "copied")
		}
		if left := w.journalFiles("/a"); len(left) > 0 {
			t.Errorf("%v are left after the replay", left)
		}
	})
}

func TestLogsWithoutFlushHaveNoJournal(t *testing.T) {
	w := newWorld(t, "/a")
	l := w.create(w.start(), "orders", 0)
	w.append(l, 3)
	if files := append(w.journalFiles("/a"), w.journalFiles(l.Dir())...); len(files) > 0 || l.SafeEnd() != 3 {
		t.Errorf("the safe end is %d, and these files exist: %v", l.SafeEnd(), files)
	}
}

func TestTornLastGroupIsDropped(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "first", "second", "third")
		w.cutPower(l)
		w.change(w.journalFiles("/a")[0], func(b []byte) []byte { return []byte(strings.Replace(string(b), "third", "XXXXX", 1)) })
		m := w.start()
		w.wantValues(l, "first", "second")
		if damage := w.causes(storage.EventJournalDamaged); len(damage) > 0 || m.Shortfall(l.Partition()).Kind != NoLoss {
			t.Errorf("the loss is %+v, with the events %q", m.Shortfall(l.Partition()), damage)
		}
	})
}

func TestJournalDamageIsReported(t *testing.T) {
	spoil := func(value string) func(*world) {
		return func(w *world) {
			for _, name := range w.journalFiles("/a") {
				w.change(name, func(b []byte) []byte { return []byte(strings.Replace(string(b), value, "XX", 1)) })
			}
		}
	}
	values := []string{"v0", "v1", "v2", "v3", "v4", "v5"} // a file takes four groups
	for name, c := range map[string]struct {
		damage func(*world)
		left   int
	}{
		"the first group":             {spoil("v0"), 0},
		"a group within a file":       {spoil("v2"), 2},
		"the last group of a file":    {spoil("v3"), 3},
		"a file that was cut short":   {func(w *world) { w.change(w.journalFiles("/a")[0], func(b []byte) []byte { return b[:600] }) }, 1},
		"the first group of the next": {spoil("v4"), 4},
	} {
		t.Run(name, func(t *testing.T) {
			durable(t, func(t *testing.T, w *world, l *storage.Log) {
				later := w.create(w.manager, "later", 0)
				w.produce(l, values...)
				w.produce(later, "after the damage")
				w.cutPower(l, later)
				c.damage(w)
				m := w.start()
				w.wantValues(l, values[:c.left]...)
				w.wantValues(later, "after the damage")
				if len(w.causes(storage.EventJournalDamaged)) != 1 || m.Shortfall(later.Partition()).Kind != NoLoss {
					t.Errorf("the events are %q, want one for orders-0", w.causes(storage.EventJournalDamaged))
				}
				w.cutPower()
				if loss := w.start().Shortfall(l.Partition()); loss.Kind != LostFlushed {
					t.Errorf("after another start the loss is %+v", loss)
				}
			}, smallJournal)
		})
	}
}

func TestReleasedFilesAreBoundedAndNotReplayed(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		var values []string
		for i := range 101 {
			values = append(values, fmt.Sprint("value ", i))
			w.produce(l, values[i])
			if files := w.journalFiles("/a"); len(files) > 8 {
				t.Fatalf("the journal has the files %v", files)
			}
		}
		w.cutPower()
		w.start()
		w.wantValues(l, values...)
		if strings.Contains(w.said(), "damaged") {
			t.Errorf("old bytes were taken for damage:\n%s", w.said())
		}
	}, smallJournal)
}

func TestFailedJournalFsyncCountsForNothing(t *testing.T) {
	for _, c := range []struct {
		op  string
		err error
	}{{"sync", syscall.EIO}, {"write", syscall.ENOSPC}} {
		durable(t, func(t *testing.T, w *world, l *storage.Log) {
			w.produce(l, "before")
			w.fs.FailNth(1, c.err, func(op, name string) bool { return op == c.op && isJournalFile(name) })
			w.produce(l, "failed", "paused")
			if l.RecoveryPoint() != 3 {
				t.Errorf("after %v the segment is flushed to %d, want 3", c.err, l.RecoveryPoint())
			}
			time.Sleep(2 * time.Second)
			w.produce(l, "after")
			if !w.journalHas("after") {
				t.Errorf("after %v the journal is not used again", c.err)
			}
			w.cutPower()
			w.start()
			w.wantValues(l, "before", "failed", "paused", "after")
		})
	}
}

func TestNothingIsSafeOnADiskThatFailsEveryFsync(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "before")
		w.fs.FailEvery(syscall.EIO, func(op, _ string) bool { return op == "sync" })
		w.append(l, 1)
		if synctest.Wait(); l.SafeEnd() > 1 || !errors.Is(l.Err(), syscall.EIO) {
			t.Errorf("the safe end is %d, and the log's error %v", l.SafeEnd(), l.Err())
		}
	})
}

// hangingFS holds the fsyncs of the journal until release is closed.
type hangingFS struct {
	vfs.FS
	release chan struct{}
}

type hangingFile struct {
	vfs.File
	release chan struct{}
}

func (h hangingFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := h.FS.OpenFile(name, flag, perm)
	if err == nil && isJournalFile(name) {
		f = hangingFile{f, h.release}
	}
	return f, err
}

func (f hangingFile) Sync() error {
	<-f.release
	return f.File.Sync()
}

func TestHungFsyncBlocksNoAppend(t *testing.T) {
	w := durableWorld(t, "/a")
	w.bubble(func(t *testing.T) {
		release := make(chan struct{})
		w.o.FS = hangingFS{w.fs, release}
		m, err := OpenManager(w.o)
		storagetest.Must(t, err)
		defer m.Abort()
		m.SetOwner(w.owner)
		l := w.create(m, "orders", 0)
		w.append(l, 10)
		if synctest.Wait(); l.SafeEnd() != 0 {
			t.Errorf("the safe end is %d during the fsync", l.SafeEnd())
		}
		close(release)
		if synctest.Wait(); l.SafeEnd() != 10 {
			t.Errorf("the safe end is %d after it", l.SafeEnd())
		}
	})
}

func TestErasurePurgesTheJournal(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		other := w.create(w.manager, "other", 0)
		w.produce(l, slices.Repeat([]string{"secret"}, 9)...) // in several files
		w.produce(other, "kept")
		set := erasedkeys.NewSet(storagetest.EraseRequest(l, "secret"))
		rewrite, err := l.BeginRewrite(t.Context())
		storagetest.Must(t, err)
		defer rewrite.End()
		if !w.journalHas("secret") {
			t.Fatal("the journal lacks the record before the erasure")
		}
		storagetest.Must(t, rewrite.FinishFilter(set))
		if w.cutPower(); w.journalHas("secret") {
			t.Error("the journal has the record after the erasure")
		}
		w.start()
		w.wantValues(other, "kept")
	}, smallJournal)
}

func TestExactRetentionAndDeletionPurgeTheJournal(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		m, c := w.manager, l.Config()
		m.Start()
		c.RetentionExact, c.RetentionMs = true, 100_000
		l.SetConfig(c)
		w.produce(l, "expiring")
		time.Sleep(111 * time.Second)
		if m.retention.apply(t.Context()); w.journalHas("expiring") {
			t.Error("the journal has an expired record")
		}
		w.produce(l, "deleted")
		storagetest.Must(t, m.DeleteLog(l.Partition()))
		time.Sleep(61 * time.Second)
		if w.journalHas("deleted") {
			t.Error("the journal has a record of a deleted topic")
		}
		m.Abort()
	}, func(w *world) { w.owner.HighWatermark = func(TopicPartition) (Offset, bool) { return 1, true } })
}

func TestCleanStopLeavesNoJournal(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, slices.Repeat([]string{"value"}, 20)...)
		if waiting, err := journal.Waiting(w.fs, "/a"); !waiting || err != nil {
			t.Errorf("before the stop Waiting is %v, %v", waiting, err)
		}
		w.close(w.manager, 7)
		if w.cutPower(); len(w.journalFiles("/a")) > 0 || !w.exists("/a/"+cleanMarkFile) {
			t.Errorf("the directory has %v", storagetest.FileNames(w.fs, "/a"))
		}
	}, smallJournal)
}

// Kafka and older releases remove the files that end in .cleaned when they open a log.
func TestJournalIsNotReplayedAfterAnotherBroker(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "old 0", "old 1", "old 2")
		w.cutPower(l)
		w.removeFiles(l, ".cleaned")
		w.change(l.Dir()+"/00000000000000000000.log", func([]byte) []byte { return batchOf("new 0") })
		w.start()
		w.wantValues(l, "new 0")
		if causes := w.causes(storage.EventJournalDamaged); len(causes) != 1 || !strings.Contains(causes[0], "offsets up to 2") {
			t.Errorf("the entries that were not replayed are reported as %q", causes)
		}
	})
}

func (w *world) removeFiles(l *storage.Log, suffix string) {
	for _, name := range storagetest.FileNames(w.fs, l.Dir()) {
		if strings.HasSuffix(name, suffix) {
			storagetest.Must(w.t, w.fs.Remove(l.Dir()+"/"+name), w.fs.SyncDir(l.Dir()))
		}
	}
}

func TestLogThatCannotOpenKeepsItsEntries(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		other := w.create(w.manager, "other", 0)
		w.produce(l, "waiting")
		w.produce(other, "cut 0", "cut 1")
		w.cutPower(l, other)
		w.breakDir(l.Dir(), syscall.EACCES).Store(true)
		m := w.start()
		storagetest.Must(t, m.Truncate(other.Partition(), 0))
		values := slices.Repeat([]string{"beside a log that is not open"}, 30)
		w.produce(m.Log(other.Partition()), values...)
		if time.Sleep(journal.AgeMax); w.journalHas("beside") || m.JournalStats()["/a"].ParkedLogs != 1 {
			t.Errorf("the journal must have only the parked entries of one log: %v", w.journalFiles("/a"))
		}
		w.close(m, 7)
		w.cutPower()
		w.start()
		w.wantValues(l, "waiting")
		w.wantValues(other, values...)
		if files := w.journalFiles("/a"); len(files) > 0 {
			t.Errorf("%v are left after the replay", files)
		}
	}, smallJournal)
}

func TestFailedLogIsReplayedWhenItReopens(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "first", "second")
		l.Fail(syscall.EIO)
		w.change(l.Dir()+"/00000000000000000000.log", func([]byte) []byte { return nil }) // the pages were evicted
		if !w.manager.reopenFailed(w.manager.dirs[0], foundDir{"orders-0", l.Partition()}, nil) {
			t.Fatal(w.said())
		}
		w.wantValues(l, "first", "second")
	})
}

func TestStrayGetsItsJournalEntries(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "only copy")
		w.cutPower(l)
		storagetest.Must(t, w.open().LoadLogs(t.Context(), w.owner, func(TopicPartition, kmeta.UUID) bool { return false }))
		w.wantInStray("only copy")
	})
}

func TestFailedLogGetsItsJournalEntriesWhenItIsSetAside(t *testing.T) {
	for _, fail := range []func(*world, *storage.Log){
		func(w *world, l *storage.Log) {
			l.Fail(syscall.EIO)
			w.change(l.Dir()+"/00000000000000000000.log", func([]byte) []byte { return nil }) // the pages were evicted
		},
		func(w *world, l *storage.Log) {
			w.cutPower(l)
			broken := w.breakDir(l.Dir(), syscall.EACCES)
			broken.Store(true)
			w.start()
			broken.Store(false)
		},
	} {
		durable(t, func(t *testing.T, w *world, l *storage.Log) {
			w.produce(l, "only copy")
			fail(w, l)
			storagetest.Must(t, w.manager.SetAside(l.Partition()))
			w.wantInStray("only copy")
		})
	}
}

func (w *world) wantInStray(value string) {
	w.t.Helper()
	for _, name := range storagetest.FileNames(w.fs, "/a") {
		if strings.HasSuffix(name, "-stray") &&
			strings.Contains(storagetest.Get(w.t, w.fs, "/a/"+name+"/00000000000000000000.log"), value) {
			return
		}
	}
	w.t.Errorf("no stray has %q: %v", value, storagetest.FileNames(w.fs, "/a"))
}

func TestJournalOfALaterVersionStopsTheStart(t *testing.T) {
	w := durableWorld(t, "/a")
	storagetest.Put(t, w.fs, "/a/.quire-journal-v2-1", "")
	w.refuse(".quire-journal-v2-1", "stop it cleanly")
}

func TestMetadataLogKeepsItsOwnFsyncs(t *testing.T) {
	durable(t, func(t *testing.T, w *world, _ *storage.Log) {
		l, err := w.manager.MetadataLog(w.owner.ConfigFor(""))
		storagetest.Must(t, err)
		if w.append(l, 1); l.RecoveryPoint() != 1 || len(w.journalFiles("/a")) > 0 {
			t.Errorf("the recovery point is %d, and the journal has %v", l.RecoveryPoint(), w.journalFiles("/a"))
		}
	})
}

func TestFailedLogDoesNotFailItsDirectoryThroughAPurge(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		m, deleted := w.manager, w.create(w.manager, "deleted", 0)
		m.Start()
		defer m.Abort()
		w.produce(l, "kept")
		w.produce(deleted, "deleted")
		l.Fail(syscall.EIO)
		storagetest.Must(t, m.DeleteLog(deleted.Partition()))
		time.Sleep(61 * time.Second)
		if err := m.Dirs()[0].Err; err != nil || !w.journalHas("kept") {
			t.Errorf("the directory has the error %v, and the journal the files %v", err, w.journalFiles("/a"))
		}
	})
}

func TestUnopenedLogWithoutEntriesKeepsNoJournal(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		broken := w.create(w.manager, "broken", 0)
		w.cutPower()
		w.breakDir(broken.Dir(), syscall.EACCES).Store(true)
		w.produce(w.start().Log(l.Partition()), "first", "second")
		if w.close(w.manager, 7); len(w.journalFiles("/a")) > 0 {
			t.Errorf("the stop has left %v", w.journalFiles("/a"))
		}
	})
}

func TestLogThatIsSetAsideLeavesTheJournal(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "only copy")
		storagetest.Must(t, w.manager.SetAside(l.Partition()))
		w.cutPower()
		if !hasOnDisk(t, w, l, "only copy") || w.journalHas("only copy") {
			t.Errorf("the record must be in %s alone; the journal has %v", l.Dir(), w.journalFiles("/a"))
		}
	})
}
