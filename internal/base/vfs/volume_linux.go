package vfs

import (
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// An osVolume is a file system that syncfs(2) makes durable.
type osVolume struct {
	*osFile // a directory on it
	device  uint64
}

// openVolume accepts only local file systems that are known to honour syncfs. FUSE, for one, ignores it.
func (osFS) openVolume(dir string) volume {
	var system unix.Utsname
	if unix.Uname(&system) != nil || !syncfsReportsErrors(unix.ByteSliceToString(system.Release[:])) {
		return nil
	}
	var kind unix.Statfs_t
	var stat unix.Stat_t
	if unix.Statfs(dir, &kind) != nil || unix.Stat(dir, &stat) != nil {
		return nil
	}
	if kind.Type != unix.EXT4_SUPER_MAGIC && kind.Type != unix.XFS_SUPER_MAGIC {
		return nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	return osVolume{&osFile{f}, uint64(stat.Dev)}
}

// syncfsReportsErrors reports whether a kernel release is 5.8 or later.
func syncfsReportsErrors(release string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return false
	}
	return major > 5 || (major == 5 && minor >= 8)
}

func (v osVolume) holds(name string) bool {
	var stat unix.Stat_t
	return unix.Stat(name, &stat) == nil && uint64(stat.Dev) == v.device
}

// sync ends with an fsync. Before Linux 5.17 syncfs does not report a failed commit of the file system's journal, and on
// ext4 without a journal it writes metadata after it has flushed the disk's cache.
func (v osVolume) sync() error {
	if err := v.call("syncfs", unix.Syncfs); err != nil {
		return err
	}
	return v.Sync()
}

// writeError asks for the file's own error, because syncfs does not repeat one that it has reported to another process.
func (osVolume) writeError(f File) error {
	return f.(*osFile).call("sync", func(fd int) error { return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE) })
}

// call runs a system call on f's descriptor, again if it is interrupted.
func (f *osFile) call(op string, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	result := error(unix.EINTR)
	err = raw.Control(func(fd uintptr) {
		for result == unix.EINTR {
			result = do(int(fd))
		}
	})
	if err != nil {
		result = fs.ErrClosed
	}
	if result != nil {
		return &fs.PathError{Op: op, Path: f.Name(), Err: result}
	}
	return nil
}
