package quorum

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"slices"
	"sync"
	"syscall"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/metafiles"
)

// A disk is a node's file system until the next power cut. It injects errors, and knows which batches are synced.
type disk struct {
	fs *vfs.Mem
	// visible is what the files held at the last refresh, and synced is the part of that which a power cut must keep.
	visible, synced metafiles.Log

	mu       sync.Mutex // guards the fields below
	fault    diskFault
	changed  bool
	unsynced map[string]bool // segments
}

// A diskFault fails all operations of one kind, after some have passed. The zero value fails none.
type diskFault struct {
	errno  syscall.Errno
	op     string
	passes int
}

func newDisk(fsys *vfs.Mem) *disk {
	d := &disk{fs: fsys, changed: true, unsynced: map[string]bool{}}
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		fsys.FailEvery(errno, func(op, _ string) bool { return d.fails(errno, op) })
	}
	fsys.FailEvery(nil, d.observe)
	return d
}

func (d *disk) fails(errno syscall.Errno, op string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault.errno != errno || d.fault.op != op {
		return false
	}
	d.fault.passes--
	return d.fault.passes < 0
}

// observe sees each operation that no fault has failed, and fails none itself.
func (d *disk) observe(op, name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if op == "read" || op == "open" {
		return false
	}
	d.changed = true
	if op == "write" && path.Ext(name) == ".log" {
		d.unsynced[name] = true
	}
	if op == "sync" || op == "rename" || op == "remove" {
		delete(d.unsynced, name)
	}
	return false
}

// setFault returns the fault that it replaces.
func (d *disk) setFault(f diskFault) diskFault {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.fault
	d.fault = f
	return before
}

func (d *disk) lostPower() bool {
	_, err := d.fs.Stat(".")
	return errors.Is(err, vfs.ErrCrashed)
}

// refresh reads the files again if they have changed, and reports whether they have.
func (d *disk) refresh() bool {
	d.mu.Lock()
	changed, allSynced := d.changed, len(d.unsynced) == 0
	d.changed = false
	d.mu.Unlock()
	if !changed {
		return false
	}
	defer d.setFault(d.setFault(diskFault{}))
	log, err := metafiles.Read(d.fs, testDir)
	if !errors.Is(err, fs.ErrNotExist) {
		expectNoError(err)
	}
	d.visible = log
	if !allSynced {
		log.Batches = slices.DeleteFunc(slices.Clone(log.Batches), func(b record.Batch) bool { return !holds(d.synced, b) })
	}
	d.synced = log
	return true
}

// orderedFS lets the flush that follows a roll end before retention goes on, so that the order of the two is fixed.
// Only the step that writes a snapshot rolls the log or removes a snapshot.
type orderedFS struct{ vfs.FS }

func (f orderedFS) Remove(name string) error {
	if path.Ext(name) == ".checkpoint" {
		synctest.Wait()
	}
	return f.FS.Remove(name)
}

// holds reports whether a log has a batch, or a snapshot in its place.
func holds(log metafiles.Log, b record.Batch) bool {
	same := func(own record.Batch) bool { return bytes.Equal(own, b) }
	return b.LastOffset() < log.SnapshotEnd || slices.ContainsFunc(log.Batches, same)
}
