package storagetest

import (
	"bytes"
	"io/fs"
	"path"
	"strings"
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
}

func (s SlowSyncFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &slowSyncFile{f, func() time.Duration { return s.Delay(name) }}, nil
}

type slowSyncFile struct {
	vfs.File
	delay func() time.Duration
}

func (f *slowSyncFile) Sync() error {
	if delay := f.delay(); delay > 0 {
		time.Sleep(delay)
	}
	return f.File.Sync()
}
