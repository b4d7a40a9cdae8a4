package vfs

import (
	"io"
	"io/fs"
	"time"
)

// An FS is a file system. Errors are *fs.PathError or wrap one; errors.Is works with fs.ErrNotExist, fs.ErrExist
// and, for a full disk, syscall.ENOSPC.
type FS interface {
	// OpenFile opens name with the flags of package os (O_RDONLY, O_RDWR, O_CREATE, O_EXCL, O_TRUNC).
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	MkdirAll(name string, perm fs.FileMode) error
	// ReadDir lists a directory, sorted by name. The entry of a symbolic link describes its target. Only a link whose
	// target cannot be reached has the type fs.ModeSymlink, and its Info fails.
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	// LinkTarget returns the path to which a symbolic link leads in the end. It returns "" if name is no link, or leads nowhere.
	LinkTarget(name string) (string, error)
	// Rename replaces newname if it exists. The rename is durable only after SyncDir of the directories involved.
	Rename(oldname, newname string) error
	Remove(name string) error
	RemoveAll(name string) error
	Chtimes(name string, mtime time.Time) error
	// SyncDir makes the entries of a directory durable.
	SyncDir(name string) error
	// Lock takes an exclusive lock on the file name, and creates the file if it is missing. It does not wait: it
	// returns ErrLocked if Kafka, another process or another caller in this process holds the lock. Closing the result
	// releases the lock and keeps the file.
	Lock(name string) (io.Closer, error)
	// Usage returns the size and free space of the volume that holds name.
	Usage(name string) (Usage, error)
	// CacheID names the page cache behind a directory. If two calls return the same id, no unsynced write between them was discarded
	// by a reboot or an unmount, and the directory was not replaced by a copy. It is "" where the system cannot tell.
	CacheID(dir string) (string, error)
}

// Usage is the size of a volume and the free space that this process may use, in bytes.
type Usage struct {
	Total, Usable int64
	Volume        uint64 // the same for all directories of a volume; 0 if the system does not say
}

// Known is false for a volume that reports a size of 0, as some FUSE file systems and tmpfs without a limit do. It is not full.
func (u Usage) Known() bool { return u.Total > 0 }

// A File is an open file. Reads and writes take a position, so many goroutines can share one File.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Name() string
	Size() (int64, error)
	// Truncate sets the size. Bytes that it adds are zero, and take no disk space until they are written.
	Truncate(size int64) error
	// Sync makes all bytes and the size durable. After an error, the unsynced bytes may be lost even if a later Sync
	// succeeds, so the caller must stop writing to the file.
	Sync() error
	ModTime() (time.Time, error)
}

// ErrLocked means that a lock is held elsewhere.
const ErrLocked = constError("file is locked by another process")

type constError string

func (e constError) Error() string { return string(e) }
