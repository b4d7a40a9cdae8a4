package vfs

import (
	"io/fs"
	"os"
	"path"
	"strings"
)

// A Watched is an FS whose changes below some directories go through a Disk for each. RemoveAll does not, because it may take long on a
// healthy disk.
type Watched struct {
	FS
	disks []*Disk
}

// Watch returns fsys with a Disk for each of dirs.
func Watch(fsys FS, dirs ...string) *Watched {
	w := &Watched{FS: fsys}
	for _, dir := range dirs {
		d := &Disk{dir: path.Clean(dir), readSlots: make(chan struct{}, callsMax)}
		d.writes.init()
		d.syncs.init()
		d.queries.init()
		d.usage.lastErr = errNoUsageYet
		d.pacer.turn, d.pacer.syncs = make(chan struct{}, 1), &d.syncs
		w.disks = append(w.disks, d)
	}
	return w
}

// Disk returns that of the innermost directory that holds name or is name, or nil.
func (w *Watched) Disk(name string) (disk *Disk) {
	name = path.Clean(name)
	for _, d := range w.disks {
		rest, holds := strings.CutPrefix(name, d.dir)
		holds = (holds && (rest == "" || rest[0] == '/')) || d.dir == "." || d.dir == "/"
		if holds && (disk == nil || len(d.dir) > len(disk.dir)) {
			disk = d
		}
	}
	return disk
}

// ShareSyncs is Cache.ShareSyncs, or returns nil if w has no Cache. Shared fsyncs hold no thread, so their number is not bounded.
func (w *Watched) ShareSyncs(dir string) (end func() error) {
	cache, ok := w.FS.(*Cache)
	disk := w.Disk(dir)
	if !ok || disk == nil {
		return nil
	}
	endSharing := cache.ShareSyncs(dir)
	if endSharing == nil {
		return nil
	}
	disk.sharesSyncs.Store(true)
	return func() error {
		disk.sharesSyncs.Store(false)
		return endSharing()
	}
}

func (w *Watched) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f := &watchedFile{disk: w.Disk(name)}
	open := func() (err error) {
		f.File, err = w.FS.OpenFile(name, flag, perm)
		return err
	}
	var err error
	if flag&(os.O_CREATE|os.O_TRUNC) != 0 {
		err = f.disk.write(open)
	} else {
		err = open() // a reader does not wait behind blocked writes
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (w *Watched) MkdirAll(name string, perm fs.FileMode) error {
	return w.Disk(name).write(func() error { return w.FS.MkdirAll(name, perm) })
}

func (w *Watched) Rename(oldname, newname string) error {
	return w.Disk(newname).write(func() error { return w.FS.Rename(oldname, newname) })
}

func (w *Watched) Remove(name string) error {
	return w.Disk(name).write(func() error { return w.FS.Remove(name) })
}

func (w *Watched) SyncDir(name string) error {
	return w.Disk(name).sync(func() error { return w.FS.SyncDir(name) })
}

// A watchedFile is a File of a Watched.
type watchedFile struct {
	File
	disk *Disk // nil outside the watched directories
}

func (f *watchedFile) WriteAt(b []byte, pos int64) (n int, err error) {
	err = f.disk.write(func() (err error) {
		n, err = f.File.WriteAt(b, pos)
		return err
	})
	return n, err
}

func (f *watchedFile) Truncate(size int64) error {
	return f.disk.write(func() error { return f.File.Truncate(size) })
}

func (f *watchedFile) Sync() error { return f.disk.sync(f.File.Sync) }

func (f *watchedFile) syncData() error {
	return f.disk.sync(func() error { return SyncData(f.File) })
}

// unwatch returns the file that a Watched has wrapped, and its Disk. It returns any other file as it is, with a nil Disk.
func unwatch(f File) (File, *Disk) {
	if w, ok := f.(*watchedFile); ok {
		return w.File, w.disk
	}
	return f, nil
}
