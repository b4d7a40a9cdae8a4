package logfile

import (
	"io/fs"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
)

// A followingFS leads the paths that were made before a directory's rename to its new place. Flushes, cleanings and reads go on while
// a log is deleted. They would otherwise find their files missing, or find those of a new log with the same name. keeps I2
type followingFS struct {
	vfs.FS

	// mu guards the fields below. Each call holds it for reading, so that it runs entirely before the rename or after it.
	mu       lock.RWMutex
	from, to string // of the latest rename, or ""
}

func (f *followingFS) move(from, to string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.FS.Rename(from, to); err != nil {
		return err
	}
	f.from, f.to = from, to
	return nil
}

// current returns where a path is now. mu is held.
func (f *followingFS) current(name string) string {
	if f.from != "" && strings.HasPrefix(name+"/", f.from+"/") {
		return f.to + name[len(f.from):]
	}
	return name
}

func (f *followingFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.OpenFile(f.current(name), flag, perm)
}

func (f *followingFS) ReadDir(name string) ([]fs.DirEntry, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.ReadDir(f.current(name))
}

func (f *followingFS) Stat(name string) (fs.FileInfo, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.Stat(f.current(name))
}

func (f *followingFS) LinkTarget(name string) (string, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.LinkTarget(f.current(name))
}

func (f *followingFS) Rename(name, newName string) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.Rename(f.current(name), f.current(newName))
}

func (f *followingFS) Remove(name string) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.Remove(f.current(name))
}

func (f *followingFS) Chtimes(name string, mtime time.Time) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.Chtimes(f.current(name), mtime)
}

func (f *followingFS) SyncDir(name string) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.SyncDir(f.current(name))
}

func (f *followingFS) Usage(name string) (vfs.Usage, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.Usage(f.current(name))
}

func (f *followingFS) CacheID(name string) (string, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.FS.CacheID(f.current(name))
}
