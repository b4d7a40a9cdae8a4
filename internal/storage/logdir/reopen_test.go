package logdir

import (
	"io/fs"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// A hookFS calls a function once, after the next listing of the directory /a or the next removal of its probe file.
type hookFS struct {
	vfs.FS
	afterListing, afterProbe atomic.Pointer[func()]
}

func (h *hookFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == "/a" {
		defer callOnce(&h.afterListing)
	}
	return h.FS.ReadDir(name)
}

func (h *hookFS) Remove(name string) error {
	if name == path.Join("/a", probeFile+".tmp") {
		defer callOnce(&h.afterProbe)
	}
	return h.FS.Remove(name)
}

func callOnce(hook *atomic.Pointer[func()]) {
	if call := hook.Swap(nil); call != nil {
		(*call)()
	}
}

func TestALogThatIsDeletedBeforeItIsReopenedCanBeCreatedAgain(t *testing.T) {
	for name, wholeDirectory := range map[string]bool{"the log has failed": false, "its directory has failed": true} {
		t.Run(name, func(t *testing.T) {
			w := twoDirectories(t)
			hooks := &hookFS{FS: w.fs}
			w.o.FS = hooks
			w.bubble(func(t *testing.T) {
				m := must.Get(OpenManager(w.o))
				defer m.Abort()
				must.Succeed(t, m.LoadLogs(t.Context(), w.owner, nil))
				m.Start()
				l := w.create(m, "t", 0)
				broken := w.breakDir("/a", syscall.EIO)
				broken.Store(wholeDirectory)
				l.Fail(syscall.EIO)
				time.Sleep(500 * time.Millisecond)

				var deleted atomic.Bool
				hook := &hooks.afterProbe
				if wholeDirectory {
					hook = &hooks.afterListing
				}
				hook.Store(new(func() { deleted.Store(m.DeleteLog(l.Partition()) == nil) }))
				broken.Store(false)
				time.Sleep(probePauseMax)
				if !deleted.Load() {
					t.Fatal("the log was not deleted during the attempt to reopen it")
				}
				w.append(w.create(m, "t", 0), 1)
				must.Succeed(t, m.Close(1))
			})
		})
	}
}

func TestFreedSpaceEndsThePauseBeforeALogIsReopened(t *testing.T) {
	w := fullDiskWorld(t, 10_000_000)
	w.bubble(func(t *testing.T) {
		m := w.start()
		m.Start()
		l := w.create(m, "t", 0)
		var full atomic.Bool
		var refusals atomic.Int32
		w.fs.FailEvery(syscall.ENOSPC, func(op, name string) bool {
			return full.Load() && op == "create" && strings.HasSuffix(name, logfile.LogSuffix) && refusals.Add(1) > 0
		})
		full.Store(true)
		w.fs.SetFilled(true)
		if l.TruncateFullyAndStartAt(10) == nil {
			t.Fatal("the log was emptied on a full disk")
		}
		time.Sleep(2 * reopenPauseMax)
		if m.Log(l.Partition()) != nil || refusals.Load() > 20 {
			t.Fatalf("the log is open: %v, after %d attempts", m.Log(l.Partition()) != nil, refusals.Load())
		}

		full.Store(false)
		w.fs.SetFilled(false)
		time.Sleep(5 * time.Second)
		if m.Log(l.Partition()) == nil {
			t.Error("the log is still offline")
		}
		must.Succeed(t, m.Close(1))
	})
}
