package simulation

import (
	"io/fs"
	"path"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/liveness"
)

// A slowDisk delays the fsyncs of the metadata log, of quorum-state and of the disk check. Partitions are spared: they hold
// a sync.Mutex during an fsync, and the simulated clock stands still while a goroutine waits for one.
type slowDisk struct {
	vfs.FS
	latency *atomic.Int64
}

func (d slowDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	base := path.Base(name)
	if err == nil && (base == liveness.DiskCheckFile || path.Base(path.Dir(name)) == "__cluster_metadata-0" && (path.Ext(base) == ".log" || base == "quorum-state.tmp")) {
		return &slowFile{File: f, latency: d.latency}, nil
	}
	return f, err
}

type slowFile struct {
	vfs.File
	latency   *atomic.Int64
	truncated atomic.Bool
}

func (f *slowFile) Truncate(size int64) error {
	f.truncated.Store(true)
	return f.File.Truncate(size)
}

func (f *slowFile) Sync() error {
	if f.truncated.Swap(false) { // a truncation holds a mutex, and a goroutine that waits for one stops the fake clock
		return f.File.Sync()
	}
	for began := time.Now(); time.Since(began) < time.Duration(f.latency.Load()); {
		time.Sleep(250 * time.Millisecond)
	}
	return f.File.Sync()
}

// slowDown makes fsyncs take latency, until restore is called.
func (c *cluster) slowDown(latency time.Duration, ids ...int32) (restore func()) {
	for _, id := range ids {
		c.hosts[id].latency.Store(int64(latency))
	}
	return func() { c.slowDown(0, ids...) }
}

// breakDisk lets a number of the named operations of vfs.Mem pass, and fails the later ones until repair is called.
func (c *cluster) breakDisk(id int32, errno syscall.Errno, pass int, ops ...string) (repair func()) {
	c.log.Info("SIMULATION: failing disk", "node", id, "error", errno, "operations", ops, "after", pass)
	var repaired atomic.Bool
	c.hosts[id].fs.FailEvery(errno, func(op, _ string) bool {
		if repaired.Load() || !slices.Contains(ops, op) {
			return false
		}
		pass--
		return pass < 0
	})
	return func() { repaired.Store(true) }
}
