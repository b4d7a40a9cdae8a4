package vfs

import (
	"errors"
	"syscall"

	"github.com/quire-log/quire/internal/base/oserror"
)

// A Budget divides a process's file descriptors between storage and clients. The remainder is for listeners, directory
// locks, directory fsyncs and outgoing connections.
type Budget struct {
	Files       int // the size of the file cache
	Connections int // accepted client connections
}

// ProcessBudget returns the Budget for this process's RLIMIT_NOFILE.
func ProcessBudget() Budget {
	limit, err := OpenFilesLimit()
	if err != nil {
		return budgetOf(1024) // the usual default
	}
	return budgetOf(limit)
}

func budgetOf(limit int) Budget {
	shared := max(limit-min(max(limit/8, 32), 1024), 8)
	files := shared / 5 * 2
	return Budget{Files: files, Connections: shared - files}
}

// NoDescriptor reports whether the process or the system was out of file descriptors. Only opening a file fails that
// way, so the file is unchanged, and even an fsync may be retried.
func NoDescriptor(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Exhausted reports whether disk space, a quota or file descriptors ran out. A later retry may succeed.
func Exhausted(err error) bool {
	return oserror.NoSpace(err) || errors.Is(err, syscall.EFBIG) || NoDescriptor(err)
}
