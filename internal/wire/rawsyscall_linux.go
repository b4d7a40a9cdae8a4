package wire

import (
	"syscall"
	"unsafe"
)

// readSmall is syscall.Read, but bypasses the Go scheduler for up to rawSyscallBytesMax.
func readSmall(fd int, p []byte) (int, error) {
	if len(p) > rawSyscallBytesMax {
		return syscall.Read(fd, p)
	}
	return rawSyscall(syscall.SYS_READ, fd, p)
}

// writeSmall is the same for syscall.Write.
func writeSmall(fd int, p []byte) (int, error) {
	if len(p) > rawSyscallBytesMax {
		return syscall.Write(fd, p)
	}
	return rawSyscall(syscall.SYS_WRITE, fd, p)
}

func rawSyscall(trap uintptr, fd int, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
