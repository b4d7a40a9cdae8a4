package simulation

import (
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// hung is the latency of a disk that does not answer. Its writes wait too, as they do once the page cache is full.
const hung = time.Hour

// latencyPoll is how soon a waiting disk operation notices a lower latency.
const latencyPoll = 250 * time.Millisecond

// A slowDisk delays every fsync.
type slowDisk struct {
	vfs.FS
	latency, delayed *atomic.Int64
	writeTime        *atomic.Int64
	volume           *volume
	marks            *markHistory
	noPreallocation  bool
}

// wait returns after the disk's latency, or soon after that was lowered.
func (d slowDisk) wait() {
	if d.latency.Load() > 0 {
		d.delayed.Add(1)
	}
	for began := time.Now(); time.Since(began) < time.Duration(d.latency.Load()); {
		time.Sleep(latencyPoll)
	}
}

func (d slowDisk) SyncDir(name string) error {
	d.wait()
	return d.FS.SyncDir(name)
}

func (d slowDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	d.marks.opened(name)
	return slowFile{f, d}, nil
}

func (d slowDisk) Remove(name string) error {
	err := d.FS.Remove(name)
	if err == nil {
		d.marks.removed(name)
	}
	return err
}

type slowFile struct {
	vfs.File
	disk slowDisk
}

func (f slowFile) WriteAt(p []byte, offset int64) (int, error) {
	if time.Duration(f.disk.latency.Load()) == hung {
		f.disk.wait()
	}
	time.Sleep(time.Duration(f.disk.writeTime.Load()))
	f.disk.volume.wrote(f.Name(), len(p))
	return f.File.WriteAt(p, offset)
}

func (f slowFile) Preallocate(pos, n int64) error {
	if f.disk.noPreallocation {
		return errors.ErrUnsupported
	}
	return vfs.Preallocate(f.File, pos, n)
}

func (f slowFile) Sync() error {
	f.disk.wait()
	if wait := f.disk.volume.sync(f.Name()); wait > 0 {
		time.Sleep(wait)
	}
	return f.File.Sync()
}

// slowDown makes fsyncs take latency, until restore is called.
func (c *cluster) slowDown(latency time.Duration, ids ...int32) (restore func()) {
	guardtest.Expect(c.t, guardtest.Unresponsive...)
	if !invariants.Enabled {
		c.t.Skip("a slow disk needs -tags invariants, or a goroutine that waits for a mutex stops the simulated clock")
	}
	for _, id := range ids {
		c.hosts[id].latency.Store(int64(latency))
	}
	return func() {
		c.slowDown(0, ids...)
		time.Sleep(latencyPoll) // a check must not wait for a lock, because the logs would move on meanwhile
	}
}

// delayWrites makes each write to a file take a time, until restore is called.
func (c *cluster) delayWrites(each time.Duration, ids ...int32) (restore func()) {
	c.slowDown(0)
	for _, id := range ids {
		c.hosts[id].writeTime.Store(int64(each))
	}
	return func() { c.delayWrites(0, ids...) }
}

// failEvery fails the operations of a host's disk that match.
func (c *cluster) failEvery(id int32, errno syscall.Errno, match func(op, name string) bool) {
	if vfs.Exhausted(errno) {
		guardtest.Expect(c.t, guardtest.FullDisk...)
	} else {
		guardtest.Expect(c.t, guardtest.FailingDisk...)
	}
	c.hosts[id].fs.FailEvery(errno, match)
}

// breakDisk lets a number of the named operations of vfs.Mem pass, and fails the later ones until repair is called.
func (c *cluster) breakDisk(id int32, errno syscall.Errno, pass int, ops ...string) (repair func()) {
	c.log.Info("SIMULATION: failing disk", "node", id, "error", errno, "operations", ops, "after", pass)
	var repaired atomic.Bool
	c.failEvery(id, errno, func(op, _ string) bool {
		if repaired.Load() || !slices.Contains(ops, op) {
			return false
		}
		pass--
		return pass < 0
	})
	return func() { repaired.Store(true) }
}
