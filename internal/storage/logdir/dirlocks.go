package logdir

import (
	"errors"
	"io"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
)

// lockFile is locked while a log directory is in use. Kafka respects the same lock.
const lockFile = ".lock"

// DirLocks are the locks of log directories that no other process can change. A directory is formatted under its lock,
// and OpenManager then takes the lock over.
type DirLocks struct{ held map[string]io.Closer }

// LockDirs creates the missing directories and locks all of them. If another process holds one, it returns an error and
// keeps no lock. A directory that cannot be created or locked for another reason is skipped: OpenManager tries again,
// and takes it offline.
func LockDirs(fsys vfs.FS, dirs []string) (*DirLocks, error) {
	l := &DirLocks{map[string]io.Closer{}}
	for _, dir := range dirs {
		if l.held[dir] != nil {
			continue // listed twice, which OpenManager refuses
		}
		if _, err := fsys.Stat(dir); err != nil {
			if err := makeDir(fsys, dir); err != nil {
				continue
			}
		}
		lock, err := lockDir(fsys, dir)
		var taken *DirError
		switch {
		case errors.As(err, &taken):
			return nil, errors.Join(err, l.Close())
		case err == nil:
			l.held[dir] = lock
		}
	}
	return l, nil
}

// Close releases the locks that no Manager took over.
func (l *DirLocks) Close() error {
	var errs []error
	for dir, lock := range l.held {
		errs = append(errs, lock.Close())
		delete(l.held, dir)
	}
	return errors.Join(errs...)
}

// take transfers a directory's lock to the caller, and acquires it first if necessary. l may be nil.
func (l *DirLocks) take(fsys vfs.FS, dir string) (io.Closer, error) {
	if l != nil && l.held[dir] != nil {
		lock := l.held[dir]
		delete(l.held, dir)
		return lock, nil
	}
	return lockDir(fsys, dir)
}

// lockDir locks a directory. A *DirError means that another process holds the lock.
func lockDir(fsys vfs.FS, dir string) (io.Closer, error) {
	lock, err := fsys.Lock(path.Join(dir, lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, dirErrorf(dir, "failed to acquire lock on file %s in %s. "+
			"A Kafka instance in another process or thread is using this directory: stop it first, "+
			"or give this node directories of its own (log.dirs): %w", lockFile, dir, err)
	}
	return lock, err
}
