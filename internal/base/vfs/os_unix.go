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
	if flag&os.O_RDWR != 0 {
		keepAccessTime(fd, flag)
	}
	return &osFile{os.NewFile(uintptr(fd), name)}, nil
}

// openRetrying opens a file as os.OpenFile does, but skips the system calls that find out that a regular file cannot be
// polled. They add up, because a node's start opens several files for each of thousands of logs.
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

// spare is a descriptor in reserve. SyncDir closes it if the process has no other left, so that a completed rename can
// still be made durable.
var spare spareDescriptor

type spareDescriptor struct {
	// mu guards file. It is held while file is closed for a retry.
	mu   sync.Mutex
	file *os.File // nil if it could not be opened
}

// use calls do. If that fails with EMFILE, it closes the spare descriptor, calls do again, and reopens the spare.
func (s *spareDescriptor) use(do func() error) error {
	s.reserve()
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

func (s *spareDescriptor) reserve() {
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
