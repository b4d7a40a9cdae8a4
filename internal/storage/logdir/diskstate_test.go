package logdir

import (
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// A hungDirFS holds each SyncDir while hang is set, until it is closed.
type hungDirFS struct {
	vfs.FS
	hang atomic.Pointer[chan struct{}]
}

func (h *hungDirFS) SyncDir(name string) error {
	if hang := h.hang.Load(); hang != nil {
		<-*hang
	}
	return h.FS.SyncDir(name)
}

func TestAHungCheckpointIsReportedAndHoldsUpNoReport(t *testing.T) {
	w := newWorld(t, "/a")
	w.bubble(func(t *testing.T) {
		disk := &hungDirFS{FS: w.fs}
		w.o.FS = disk
		m := must.Get(OpenManager(w.o))
		defer m.Abort()
		must.Succeed(t, m.LoadLogs(t.Context(), w.owner, nil))
		l := w.create(m, "t", 0)
		w.append(l, 1)
		must.Succeed(t, l.Flush(), m.CheckServes())

		hang := make(chan struct{})
		disk.hang.Store(&hang)
		var writing sync.WaitGroup
		writing.Go(func() { must.Succeed(t, m.writeRecoveryPoints(m.dirs[0])) })
		time.Sleep(time.Minute)
		if dir := m.Dirs()[0]; !dir.Disk.Stalled() || dir.Disk.TakesWrites() || m.CheckServes() == nil {
			t.Errorf("during the stall: %+v, %v", dir.Disk, m.CheckServes())
		}
		close(hang)
		writing.Wait()
		if state := m.DiskStates()[0]; !state.TakesWrites() || m.CheckServes() != nil {
			t.Errorf("after the stall: %+v, %v", state, m.CheckServes())
		}
	})
}

func TestARefusalLastsAsLongAsItsCause(t *testing.T) {
	w := newWorld(t, "/a")
	w.o.Disk.CheckMs = 1000
	w.bubble(func(t *testing.T) {
		m := w.start()
		old := w.create(m, "old", 0)
		var overQuota atomic.Bool
		w.fs.FailEvery(syscall.EDQUOT, func(op, name string) bool {
			takesRoom := op == "mkdir" || op == "write"
			return overQuota.Load() && takesRoom && (strings.Contains(name, "new-0") || strings.Contains(name, retestFile))
		})
		overQuota.Store(true)
		if _, err := m.CreateLog(TopicPartition{Topic: "new"}, topicIDOf("new")); err == nil {
			t.Fatal("a log was created beyond the quota")
		}
		for _, takesWrites := range []bool{false, false, true} {
			overQuota.Store(!takesWrites)
			w.append(old, 1)
			time.Sleep(time.Minute)
			m.watchDisks(t.Context())
			if state := m.DiskStates()[0]; state.TakesWrites() != takesWrites {
				t.Errorf("%+v; want it to take writes: %v", state, takesWrites)
			}
		}
	})
}
