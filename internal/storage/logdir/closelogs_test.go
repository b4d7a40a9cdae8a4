package logdir

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

const recordsBeforeStop = 3

// startWritten starts a Manager on a file cache, which can share fsyncs, with unflushed records in each log.
func (w *world) startWritten(logs int) *Manager {
	w.t.Helper()
	w.o.FS = vfs.NewCache(w.fs, logs) // too small, so that the stop evicts unflushed files
	m, err := OpenManager(w.o)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(m.Abort)
	if err := m.LoadLogs(w.t.Context(), w.owner, nil); err != nil {
		w.t.Fatal(err)
	}
	for p := range int32(logs) {
		w.append(w.create(m, "t", p), recordsBeforeStop)
	}
	return m
}

// checkAfterPowerCut checks M1 and M2 on what a power cut leaves, and reports whether the directory is marked clean.
func (w *world) checkAfterPowerCut(seed uint64, logs int) (clean bool) {
	w.t.Helper()
	after := &world{t: w.t, fs: w.fs.AfterCrash(seed), o: w.o, owner: w.owner}
	var repairs []storage.Event
	after.o.RecoveryThreads = 1
	after.o.Events = func(e storage.Event) {
		if e.Kind == "recover" {
			repairs = append(repairs, e)
		}
	}
	clean = after.exists(path.Join("/a", cleanMarkFile))
	stored := after.offsets(path.Join("/a", checkpoint.RecoveryPointFile))
	m := after.start()
	defer m.Abort()
	for p := range int32(logs) {
		tp := TopicPartition{Topic: "t", Partition: p}
		l := m.Log(tp)
		if l == nil {
			w.t.Fatalf("SAFETY: seed %d: %s does not open: %v", seed, tp, m.Dirs()[0].Failed)
		}
		if l.EndOffset() < stored[tp] || (clean && l.EndOffset() != recordsBeforeStop) {
			w.t.Fatalf("SAFETY: seed %d: %s ends at %d; recovery point %d, clean %t", seed, tp, l.EndOffset(), stored[tp], clean)
		}
	}
	if clean && len(repairs) > 0 {
		w.t.Fatalf("SAFETY: seed %d: repairs after a clean stop: %v", seed, repairs)
	}
	return clean
}

func TestStopCrashesAtEachOperation(t *testing.T) {
	const logs = 4
	for _, shared := range []bool{false, true} {
		t.Run(fmt.Sprint("shared=", shared), func(t *testing.T) {
			for operation, stopped := 1, false; !stopped; operation++ {
				w := newWorld(t, "/a")
				m := w.startWritten(logs)
				if shared && m.watched.ShareSyncs("/a") == nil {
					t.Fatal("fsyncs cannot be shared")
				}
				w.fs.CrashAfter(operation)
				stopped = m.Close(1) == nil
				for seed := range uint64(8) {
					if clean := w.checkAfterPowerCut(uint64(operation)<<8|seed, logs); stopped && !clean {
						t.Fatalf("SAFETY: a stop before operation %d succeeded, and left no clean mark", operation)
					}
				}
			}
		})
	}
}

func TestOnlyManyLogsShareFsyncs(t *testing.T) {
	for logs, want := range map[int]bool{sharedSyncLogsMin - 1: false, sharedSyncLogsMin: true} {
		w := newWorld(t, "/a")
		m := w.startWritten(logs)
		var volumeSyncs, logDirSyncs int
		w.fs.FailEvery(nil, func(op, name string) bool {
			if op == "syncfs" {
				volumeSyncs++
			}
			if op == "syncdir" && name != "/a" {
				logDirSyncs++
			}
			return false
		})
		w.close(m, 1)
		if (volumeSyncs > 0) != want || (logDirSyncs == 0) != want {
			t.Errorf("%d logs: %d syncs of the volume, and %d of a log's directory", logs, volumeSyncs, logDirSyncs)
		}
		if !w.checkAfterPowerCut(1, logs) {
			t.Errorf("%d logs: no clean mark", logs)
		}
	}
}

func TestStopReportsErrorsOfSharedFsyncs(t *testing.T) {
	for name, fails := range map[string]func(op, name string) bool{
		"volume":  func(op, _ string) bool { return op == "syncfs" },
		"segment": func(op, name string) bool { return op == "sync" && strings.HasSuffix(name, ".log") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "/a")
			m := w.startWritten(sharedSyncLogsMin)
			w.fs.FailNth(1, syscall.EIO, fails)
			if err := m.Close(1); !errors.Is(err, syscall.EIO) {
				t.Errorf("Close returned %v", err)
			}
			for seed := range uint64(8) {
				if w.checkAfterPowerCut(seed, sharedSyncLogsMin) {
					t.Fatal("SAFETY: the directory is marked clean")
				}
			}
		})
	}
}

func TestStartAfterACrashSharesFsyncs(t *testing.T) {
	w := durableWorld(t, "/a")
	m := w.startWritten(sharedSyncLogsMin)
	for _, l := range m.Logs() {
		storagetest.Must(t, l.MakeDurable())
	}
	w.fs = w.fs.Synced()
	m.Abort()
	var volumeSyncs, logDirSyncs int
	w.fs.FailEvery(nil, func(op, name string) bool {
		if op == "syncfs" {
			volumeSyncs++
		}
		if op == "syncdir" && name != "/a" {
			logDirSyncs++
		}
		return false
	})
	w.o.FS = vfs.NewCache(w.fs, sharedSyncLogsMin)
	m, err := OpenManager(w.o)
	storagetest.Must(t, err)
	defer m.Abort()
	if storagetest.Must(t, m.LoadLogs(t.Context(), w.owner, nil)); volumeSyncs == 0 || logDirSyncs > 0 {
		t.Errorf("%d syncs of the volume, and %d of a log's directory", volumeSyncs, logDirSyncs)
	}
	w.fs = w.fs.Synced()
	if files := w.journalFiles("/a"); len(files) > 0 {
		t.Errorf("%v are left", files)
	}
	for _, l := range w.start().Logs() {
		if l.EndOffset() != recordsBeforeStop {
			t.Errorf("SAFETY: after a second power cut, %s ends at %d", l.Partition(), l.EndOffset())
		}
	}
}
