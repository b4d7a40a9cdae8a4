package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
)

// This file has the ways to write to a disk without a free block. They do not work on a copy-on-write file system.

// Preallocate gives f the blocks for n bytes from pos on, and leaves its size as it is. A truncation frees the blocks beyond the end.
// The error is errors.ErrUnsupported where the system cannot do that.
func Preallocate(f File, pos, n int64) error {
	if p, ok := f.(interface{ Preallocate(pos, n int64) error }); ok {
		return p.Preallocate(pos, n)
	}
	return errors.ErrUnsupported
}

// Preallocate notes no Refusal, because no write has failed.
func (f *watchedFile) Preallocate(pos, n int64) error {
	if f.disk == nil {
		return Preallocate(f.File, pos, n)
	}
	return f.disk.writes.run(func() error { return Preallocate(f.File, pos, n) })
}

func (f *cachedFile) Preallocate(pos, n int64) error {
	file, err := f.acquire(reading)
	if err != nil {
		return err
	}
	defer f.release(reading)
	return Preallocate(file, pos, n)
}

// sectorBytes is how much a disk writes atomically.
const sectorBytes = 512

// OverwriteText durably replaces the content of a file of one sector in place. It fills the rest of the file with spaces.
// A crash leaves the old text or the new one.
func OverwriteText(fsys FS, name string, text []byte) (err error) {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	length := max(size, int64(len(text)))
	if length > sectorBytes {
		return fmt.Errorf("%s is too long to be overwritten in place: %w", name, syscall.EFBIG)
	}
	write := func(b []byte, pos int64) error {
		if _, err := f.WriteAt(b, pos); err != nil {
			return err
		}
		return f.Sync()
	}
	content := bytes.Repeat([]byte{' '}, int(length))
	if size < length { // the size is stored apart from the sector, so it grows first
		if err := write(content[size:], size); err != nil {
			return err
		}
	}
	copy(content, text)
	return write(content, 0)
}
