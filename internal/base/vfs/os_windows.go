package vfs

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"net"
	"os"

	"golang.org/x/sys/windows"
)

func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := os.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &osFile{f}, nil
}

// SyncDir only checks that the directory exists: Windows has no fsync for directories.
func (osFS) SyncDir(name string) error {
	_, err := os.Stat(name)
	return err
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err = windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, math.MaxUint32, math.MaxUint32, new(windows.Overlapped))
	if err == nil {
		return f, nil
	}
	if err == windows.ERROR_LOCK_VIOLATION {
		err = ErrLocked
	}
	return nil, &fs.PathError{Op: "lock", Path: name, Err: errors.Join(err, f.Close())}
}

func (osFS) Usage(name string) (Usage, error) {
	var usable, total uint64
	dir, err := windows.UTF16PtrFromString(name)
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(dir, &usable, &total, nil)
	}
	if err != nil {
		return Usage{}, &fs.PathError{Op: "statfs", Path: name, Err: err}
	}
	return Usage{Total: int64(total), Usable: int64(usable)}, nil
}

// OpenFilesLimit returns the fixed limit of handles per process.
func OpenFilesLimit() (int, error) { return 1 << 24, nil }

func startWriteback(*osFile, int64, int64) {}

func writeRange(*osFile, int64, int64) (int64, error) { return 0, nil }

func cutInSteps(*osFile) error { return nil }

func dropCache(*osFile, int64) error { return nil }

func fallocate(*osFile, int64) (bool, error) { return false, nil }

func sendfile(*net.TCPConn, *osFile, Region) (int64, bool, error) { return 0, false, nil }
