package vfs

import (
	"io/fs"
	"syscall"
	_ "unsafe" // for go:linkname
)

// Sync is os.File.Sync, but releases the goroutine's processor (its P) at once. Otherwise the Go runtime reclaims the
// processor only when its monitor notices the blocked call. Until then, one fsync per processor would stall the whole
// node. See docs/decisions/0032.
func (f *osFile) Sync() error { return f.sync(syscall.SYS_FSYNC) }

// syncData is Sync with fdatasync.
func (f *osFile) syncData() error { return f.sync(syscall.SYS_FDATASYNC) }

func (f *osFile) sync(call uintptr) error {
	errno := syscall.EINTR
	raw, err := f.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			for errno == syscall.EINTR {
				errno = blockingFsync(call, fd)
			}
		})
	}
	switch {
	case err != nil: // the only cause is that f is closed
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: fs.ErrClosed}
	case errno != 0:
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: errno}
	}
	return nil
}

// blockingFsync has no processor between its first and last call, so it must not grow its stack or be instrumented.
//
//go:nosplit
//go:norace
func blockingFsync(call, fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(call, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}

// The runtime keeps these two stable for other packages: go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
