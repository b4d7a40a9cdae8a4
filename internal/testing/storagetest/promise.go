package storagetest

import (
	"bytes"
	"io/fs"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// IsSynced reports whether a power cut at this moment would leave content in a segment or a journal below dir.
func IsSynced(disk *vfs.Mem, dir string, content []byte) (bool, error) {
	return holds(disk.Synced(), dir, content)
}

func holds(disk vfs.FS, dir string, content []byte) (bool, error) {
	entries, err := disk.ReadDir(dir)
	for _, e := range entries {
		name, found := path.Join(dir, e.Name()), false
		switch {
		case e.IsDir():
			found, err = holds(disk, name, content)
		case isReadAtStart(e.Name()):
			var all []byte
			all, err = vfs.ReadFile(disk, name)
			found = bytes.Contains(all, content)
		}
		if found || err != nil {
			return found, err
		}
	}
	return false, err
}

func isReadAtStart(name string) bool {
	isJournal := strings.HasPrefix(name, ".quire-journal-") && !strings.Contains(name, "spare")
	return isJournal || strings.HasSuffix(name, ".log") || strings.HasSuffix(name, ".log.swap")
}

// A SlowSyncFS delays the fsyncs of files. On a fake clock it needs the tag invariants, or a goroutine that waits for a mutex would stop
// the clock.
type SlowSyncFS struct {
	vfs.FS
	Delay func(name string) time.Duration
	// OnlyIfWritten spares an fsync that has nothing to write, as a disk does that limits bytes.
	OnlyIfWritten bool
}

func (s SlowSyncFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &slowSyncFile{File: f, disk: s, name: name}, nil
}

type slowSyncFile struct {
	vfs.File
	disk    SlowSyncFS
	name    string
	written atomic.Bool // since the last fsync
}

func (f *slowSyncFile) WriteAt(p []byte, pos int64) (int, error) {
	f.written.Store(true)
	return f.File.WriteAt(p, pos)
}

func (f *slowSyncFile) Sync() error {
	if f.written.Swap(false) || !f.disk.OnlyIfWritten {
		if delay := f.disk.Delay(f.name); delay > 0 {
			time.Sleep(delay)
		}
	}
	return f.File.Sync()
}
