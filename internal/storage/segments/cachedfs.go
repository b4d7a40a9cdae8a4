package segments

import (
	"io/fs"

	"github.com/quire-log/quire/internal/base/vfs"
)

// idleCloseBatch is how many idle files are closed when a descriptor is needed. Opening one file is often followed by
// opening its neighbours.
const idleCloseBatch = 16

// CachedFS returns fsys behind the file cache. When the process still runs out of descriptors, it closes idle Files and
// retries.
func CachedFS(fsys vfs.FS) vfs.FS {
	if s, ok := fsys.(cachedFS); ok {
		return s
	}
	return cachedFS{vfs.Cached(fsys)}
}

type cachedFS struct{ vfs.FS }

func (s cachedFS) OpenFile(name string, flag int, perm fs.FileMode) (f vfs.File, err error) {
	err = withDescriptor(func() error {
		f, err = s.FS.OpenFile(name, flag, perm)
		return err
	})
	return f, err
}

func (s cachedFS) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = withDescriptor(func() error {
		entries, err = s.FS.ReadDir(name)
		return err
	})
	return entries, err
}

// SyncDir retries too, because it follows renames and removals that cannot be undone.
func (s cachedFS) SyncDir(name string) error {
	return withDescriptor(func() error { return s.FS.SyncDir(name) })
}

// withDescriptor retries do while it fails for lack of a descriptor and idle files can be closed.
func withDescriptor(do func() error) error {
	for {
		err := do()
		if !vfs.NoDescriptor(err) || closeIdle(idleCloseBatch) == 0 {
			return err
		}
	}
}

// closeIdle closes up to n idle files, the longest idle first, and returns how many it closed.
func closeIdle(n int) (closed int) {
	for closed < n {
		f := idle.takeFirst()
		if f == nil {
			break
		}
		if f.file != nil { // always true for a listed file
			f.close()
		}
		f.mu.Unlock()
		closed++
	}
	return closed
}
