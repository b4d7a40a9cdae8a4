package logdir

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestRemovingDeletedFilesLosesNothing(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "before")
		w.removeFiles(l, ".deleted")
		w.produce(l, "after")
		w.cutPower(l)
		w.removeFiles(l, ".deleted")
		w.start()
		w.wantValues(l, "before", "after")
	})
}

func TestCheckpointRestoresADeletedMark(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "before")
		w.removeFiles(l, ".cleaned")
		time.Sleep(journal.AgeMax)
		flushed := storagetest.Get(t, w.fs, l.Dir()+"/00000000000000000000.log")
		w.produce(l, "after")
		w.cutPower()
		w.change(l.Dir()+"/00000000000000000000.log", func([]byte) []byte { return []byte(flushed) })
		w.start()
		w.wantValues(l, "before", "after")
	})
}

// J8
func TestDeletedRecordsLeaveTheJournal(t *testing.T) {
	for name, remove := range map[string]func(*Manager, *storage.Log) error{
		"DeleteRecords": func(m *Manager, l *storage.Log) error {
			storagetest.Must(t, l.Roll(), m.DeleteRecordsDurably(l.Partition(), 1))
			return storagetest.ErrOf(l.DeleteOldSegments(1))
		},
		"a truncation":    func(m *Manager, l *storage.Log) error { return m.Truncate(l.Partition(), 0) },
		"a deleted topic": func(m *Manager, l *storage.Log) error { return m.DeleteLog(l.Partition()) },
	} {
		durable(t, func(t *testing.T, w *world, l *storage.Log) {
			failed := w.create(w.manager, "failed", 0)
			w.produce(failed, "kept")
			w.produce(l, "secret")
			failed.Fail(syscall.EIO)
			storagetest.Must(t, remove(w.manager, l))
			if time.Sleep(journal.ExpiryMax); w.journalHas("secret") || !w.journalHas("kept") {
				t.Errorf("after %s the journal must have only the record of the failed log: %v", name, w.journalFiles("/a"))
			}
			w.cutPower(failed)
			w.start()
			w.wantValues(failed, "kept")
		})
	}
}

func TestParkedEntriesGoWithTheirLog(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "secret")
		l.Fail(syscall.EIO)
		if time.Sleep(journal.AgeMax); !w.journalHas("secret") || slices.ContainsFunc(w.journalFiles("/a"), isJournalFile) {
			t.Fatalf("the record must be parked: %v", w.journalFiles("/a"))
		}
		storagetest.Must(t, w.manager.DeleteLog(l.Partition()), w.manager.PurgeFormerLogs("orders"))
		if w.cutPower(); len(w.journalFiles("/a")) > 0 {
			t.Errorf("%v are left", w.journalFiles("/a"))
		}
	})
}

func TestUnopenedLogLearnsOfDamageLater(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		other := w.create(w.manager, "other", 0)
		w.produce(l, "spoiled")
		w.produce(other, "after the damage")
		w.cutPower(l, other)
		w.change(w.journalFiles("/a")[0], func(b []byte) []byte { return []byte(strings.Replace(string(b), "spoiled", "XXXXXXX", 1)) })
		w.breakDir(l.Dir(), syscall.EACCES).Store(true)
		w.start()
		w.cutPower()
		if loss := w.start().Shortfall(l.Partition()); loss.Kind != LostFlushed {
			t.Errorf("the loss is %+v", loss)
		}
	})
}

func TestErasureOfManyBusyLogsPurgesOnce(t *testing.T) {
	durable(t, func(t *testing.T, w *world, _ *storage.Log) {
		var logs []*storage.Log
		for p := range int32(10) {
			logs = append(logs, w.create(w.manager, "busy", p))
			w.produce(logs[p], "secret")
		}
		for _, l := range logs {
			c := l.Config()
			c.Filter = erasedkeys.NewSet(storagetest.EraseRequest(l, "secret"))
			l.SetConfig(c)
		}
		var removed atomic.Int32
		w.fs.FailEvery(nil, func(op, name string) bool {
			if op == "remove" && strings.HasPrefix(name, "/a/.quire-journal-") {
				removed.Add(1)
			}
			return false
		})
		for _, l := range logs {
			for _, busy := range logs {
				w.produce(busy, "later")
			}
			rewrite, err := l.BeginRewrite(t.Context())
			storagetest.Must(t, err, rewrite.FinishFilter(l.Config().Filter))
			rewrite.End()
		}
		if w.journalHas("secret") || removed.Load() != 1 {
			t.Errorf("%d files were removed, and %v are left", removed.Load(), w.journalFiles("/a"))
		}
	})
}

// badPageFS fails each read of a journal file that touches one page.
type badPageFS struct {
	vfs.FS
	page int64
}

type badPageFile struct {
	vfs.File
	page int64
}

func (b badPageFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := b.FS.OpenFile(name, flag, perm)
	if err == nil && isJournalFile(name) {
		f = badPageFile{f, b.page}
	}
	return f, err
}

func (f badPageFile) ReadAt(p []byte, pos int64) (int, error) {
	if pos/4096 <= f.page && f.page <= (pos+int64(len(p))-1)/4096 {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, pos)
}

func TestUnreadablePageOfTheJournalIsDamage(t *testing.T) {
	var values []string
	for i := range 24 { // a page has eight groups
		values = append(values, fmt.Sprint("v", i))
	}
	for page := range int64(3) {
		durable(t, func(t *testing.T, w *world, l *storage.Log) {
			w.produce(l, values...)
			w.cutPower(l)
			w.o.FS = badPageFS{w.fs, page}
			m, err := OpenManager(w.o)
			storagetest.Must(t, err)
			defer m.Abort()
			storagetest.Must(t, m.LoadLogs(t.Context(), w.owner, nil))
			w.manager = m
			w.wantValues(l, values[:8*page]...)
			if len(w.causes(storage.EventJournalDamaged)) != 1 || m.Shortfall(l.Partition()).Kind != LostFlushed {
				t.Errorf("page %d: the loss is %+v, with the events %q",
					page, m.Shortfall(l.Partition()), w.causes(storage.EventJournalDamaged))
			}
		})
	}
}

// A new log may have no mark. The entries of its predecessor must not pass for records that it has lost.
func TestEntriesOfAnEarlierLogAreNoLoss(t *testing.T) {
	for name, replace := range map[string]func(w *world, l *storage.Log){
		"recreated without fsync": func(w *world, l *storage.Log) {
			storagetest.Must(w.t, w.manager.DeleteLog(l.Partition()))
			w.manager.owner.Load().ConfigFor = func(string) storage.Config { return storage.DefaultConfig() }
			storagetest.Must(w.t, storagetest.ErrOf(w.manager.create(l.Partition(), topicIDOf("orders"), true, false)))
		},
		"truncated in another directory": func(w *world, l *storage.Log) {
			m, tp := w.manager, l.Partition()
			storagetest.Must(w.t, m.MoveLog(w.t.Context(), tp, "/b", nil), m.Truncate(tp, 0), m.MoveLog(w.t.Context(), tp, "/a", nil))
		},
	} {
		w := durableWorld(t, "/a", "/b")
		w.bubble(func(t *testing.T) {
			l := w.create(w.start(), "orders", 0)
			w.produce(l, "first", "second")
			replace(w, l)
			w.cutPower()
			w.start()
			if w.wantValues(l); len(w.causes(storage.EventJournalDamaged)) > 0 {
				t.Errorf("%s: %q", name, w.causes(storage.EventJournalDamaged))
			}
		})
	}
}

func TestDeleteRecordsOfManyLogsShareOneWrite(t *testing.T) {
	durable(t, func(t *testing.T, w *world, _ *storage.Log) {
		var logs []*storage.Log
		for p := range int32(20) {
			logs = append(logs, w.create(w.manager, "many", p))
			w.produce(logs[p], "deleted", "kept")
			storagetest.Must(t, logs[p].Flush())
		}
		syncs := w.countSyncs()
		for _, l := range logs {
			storagetest.Must(t, storagetest.ErrOf(l.DeleteRecords(1)))
		}
		for _, l := range logs {
			storagetest.Must(t, w.manager.StoreDurableStart(l.Partition()))
		}
		if syncs.Load() > 2 {
			t.Errorf("%d fsyncs for %d logs", syncs.Load(), len(logs))
		}
		w.cutPower()
		w.start()
		for _, l := range logs {
			w.wantValues(l, "kept")
		}
	})
}

func TestAStartThatAFullDiskRefusesIsStoredByTheNextCall(t *testing.T) {
	durable(t, func(t *testing.T, w *world, _ *storage.Log) {
		l := w.create(w.manager, "full", 0)
		w.produce(l, "deleted", "kept")
		storagetest.Must(t, l.Flush(), storagetest.ErrOf(l.DeleteRecords(1)))
		var freed atomic.Bool
		w.fs.FailEvery(syscall.ENOSPC, func(op, _ string) bool { return op == "write" && !freed.Load() })
		if err := w.manager.StoreDurableStart(l.Partition()); !vfs.Exhausted(err) {
			t.Errorf("a full disk gives %v", err)
		}
		freed.Store(true)
		storagetest.Must(t, w.manager.StoreDurableStart(l.Partition()))
		w.cutPower()
		w.start()
		w.wantValues(l, "kept")
	})
}
