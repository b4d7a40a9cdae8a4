//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"sync"
	"syscall"
)

func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	fd, err := openRetrying(name, flag, uint32(perm.Perm()))
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return &osFile{os.NewFile(uintptr(fd), name)}, nil
}

// openRetrying is what os.OpenFile does, less the system calls by which that finds out that a regular file cannot be polled:
// a start opens some files for each of thousands of logs.
func openRetrying(name string, flag int, perm uint32) (int, error) {
	for {
		fd, err := syscall.Open(name, flag|syscall.O_CLOEXEC, perm)
		if err != syscall.EINTR {
			return fd, err
		}
	}
}

func (osFS) SyncDir(name string) error {
	return spare.use(func() error {
		d, err := os.Open(name)
		if err != nil {
			return err
		}
		err = d.Sync()
		return errors.Join(err, d.Close())
	})
}

// spare is given up while a directory is opened for a moment though no descriptor is left: a rename that was done can then
// be made durable.
var spare spareDescriptor

type spareDescriptor struct {
	// mu guards the field below, and is held while the descriptor is lent.
	mu   sync.Mutex
	file *os.File // nil: none was had
}

// use calls do, and once more with a descriptor to spare if it found none.
func (s *spareDescriptor) use(do func() error) error {
	s.keep()
	err := do()
	if !errors.Is(err, syscall.EMFILE) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		return err
	}
	_ = s.file.Close()
	err = do()
	s.file, _ = os.Open(os.DevNull)
	return err
}

func (s *spareDescriptor) keep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		s.file, _ = os.Open(os.DevNull)
	}
}

// OpenFilesLimit returns RLIMIT_NOFILE.
func OpenFilesLimit() (int, error) {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	return int(min(limit.Cur, math.MaxInt32)), err
}
