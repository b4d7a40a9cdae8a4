package vfs

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Lock takes an open file description (OFD) lock. It is an fcntl lock like Java's, so Kafka and Quire exclude each
// other. Unlike Java's, it belongs to the open file and not to the process. So two nodes in one process exclude each
// other too, and closing another descriptor of the file does not release it.
func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	whole := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	for {
		err = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &whole)
		if err != unix.EINTR {
			break
		}
	}
	if err == nil {
		return f, nil
	}
	if err == unix.EAGAIN || err == unix.EACCES {
		err = ErrLocked
	}
	_ = f.Close()
	return nil, &fs.PathError{Op: "lock", Path: name, Err: err}
}

func (osFS) Usage(name string) (Usage, error) {
	var st unix.Statfs_t
	for {
		err := unix.Statfs(name, &st)
		if err == nil {
			break
		}
		if err != unix.EINTR {
			return Usage{}, &fs.PathError{Op: "statfs", Path: name, Err: err}
		}
	}
	unit := int64(st.Frsize)
	if unit == 0 {
		unit = int64(st.Bsize)
	}
	var file unix.Stat_t
	for err := error(unix.EINTR); err != nil; err = unix.Stat(name, &file) {
		if err != unix.EINTR {
			return Usage{}, &fs.PathError{Op: "stat", Path: name, Err: err}
		}
	}
	return Usage{Total: int64(st.Blocks) * unit, Usable: int64(st.Bavail) * unit, Volume: uint64(file.Dev)}, nil
}

// keepAccessTime makes reads leave the file's access time alone. Otherwise the first read after each append would change the inode,
// and so write to the file system's journal. Only the owner of a file may ask for that, so it is not a flag of the open itself.
func keepAccessTime(fd, flag int) {
	unix.FcntlInt(uintptr(fd), unix.F_SETFL, flag|unix.O_NOATIME) //nolint:errcheck // a refusal only loses the saving
}

func startWriteback(f *osFile, pos, n int64) {
	c, err := f.SyscallConn()
	if err != nil {
		return
	}
	_ = c.Control(func(fd uintptr) { _ = unix.SyncFileRange(int(fd), pos, n, unix.SYNC_FILE_RANGE_WRITE) })
}

func writeRange(f *osFile, pos, n int64) (written int64, _ error) {
	err := f.call("sync_file_range", func(fd int) error { return unix.SyncFileRange(fd, pos, n, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) })
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) { // as in some sandboxes
		return 0, nil
	}
	return n, err
}

func cutInSteps(f *osFile) error {
	var st unix.Stat_t
	if err := f.call("fstat", func(fd int) error { return unix.Fstat(fd, &st) }); err != nil {
		return err
	}
	// That is the size of a huge page. A cut inside one would put zeros into bytes that sendfile has left in a socket.
	step := int64(os.Getpagesize()) * int64(os.Getpagesize()) / 8
	if st.Nlink > 0 || st.Size <= step || !isSoleDescriptor(f) {
		return nil
	}
	for size := (st.Size - 1) / step * step; size > 0; size -= step {
		if err := f.Truncate(size); err != nil {
			return err
		}
	}
	return nil
}

// isSoleDescriptor asks for a write lease, which the kernel grants only if nobody else has the file open.
func isSoleDescriptor(f *osFile) bool {
	setLease := func(kind int) error {
		return f.call("fcntl", func(fd int) error {
			_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, kind)
			return err
		})
	}
	return setLease(unix.F_WRLCK) == nil && setLease(unix.F_UNLCK) == nil
}

func dropCache(f *osFile, end int64) error {
	return f.call("fadvise", func(fd int) error { return unix.Fadvise(fd, 0, end, unix.FADV_DONTNEED) })
}

func fallocate(f *osFile, size int64) (done bool, _ error) {
	err := f.call("fallocate", func(fd int) error { return unix.Fallocate(fd, 0, 0, size) })
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
	return err == nil, err
}

func (f *osFile) Preallocate(pos, n int64) error {
	return f.call("fallocate", func(fd int) error { return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, pos, n) })
}

// sendfileChunk bounds one system call, so that deadlines and Close take effect between calls, however fast the peer
// reads.
const sendfileChunk = 1 << 20

// sendfile writes r to conn without copying its bytes through this process. ok is false if nothing was written because
// the file or the socket does not support sendfile.
func sendfile(conn *net.TCPConn, f *osFile, r Region) (written int64, ok bool, err error) {
	dst, err := conn.SyscallConn()
	if err != nil {
		return 0, true, err
	}
	src, err := f.SyscallConn()
	if err != nil {
		return 0, true, err
	}
	// Control keeps f's descriptor open for the whole transfer. A concurrent Close takes effect afterwards.
	ctlErr := src.Control(func(in uintptr) {
		for pos := r.Pos; written < r.Len && err == nil; {
			var n int
			var sysErr error
			// When the function returns false, Write waits until the socket is writable and calls it again. Write fails
			// at the write deadline, or when conn is closed.
			err = dst.Write(func(out uintptr) bool {
				view, _ := r.File.(*View)
				if sysErr = view.beginRead(r.Pos + r.Len); sysErr != nil {
					return true
				}
				defer view.endRead()
				for {
					n, sysErr = unix.Sendfile(int(out), int(in), &pos, int(min(r.Len-written, sendfileChunk)))
					if sysErr == unix.EINTR {
						continue
					}
					return sysErr != unix.EAGAIN
				}
			})
			if n > 0 {
				written += int64(n)
			}
			switch {
			case err != nil:
			case sysErr != nil:
				err = sysErr
			case n == 0:
				err = io.ErrUnexpectedEOF
			}
		}
	})
	if ctlErr != nil { // f is closed; the error for that is in an internal package, so it is replaced
		return written, true, &fs.PathError{Op: "sendfile", Path: f.Name(), Err: fs.ErrClosed}
	}
	if written == 0 && (err == unix.EINVAL || err == unix.ENOSYS || errors.Is(err, unix.EOPNOTSUPP)) {
		return 0, false, nil
	}
	if errno, isErrno := err.(unix.Errno); isErrno {
		err = os.NewSyscallError("sendfile", errno)
	}
	return written, true, err
}
