package logfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/quire-log/quire/internal/base/vfs"
)

// CreateFlags open a file for reading and writing, and create it if it is missing.
const CreateFlags = os.O_RDWR | os.O_CREATE

// ReadFull fills b from pos. It returns io.ErrUnexpectedEOF if the file ends first.
func ReadFull(f io.ReaderAt, b []byte, pos int64) error {
	n, err := f.ReadAt(b, pos)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// ReadAtMost returns the first n bytes of a file, or all of a shorter one.
func ReadAtMost(fsys vfs.FS, name string, n int64) ([]byte, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, n))
}

// Sync makes a file's bytes durable.
func Sync(fsys vfs.FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Touch creates an empty file if name is missing, and reports whether it did.
func Touch(fsys vfs.FS, name string) (bool, error) {
	if _, err := fsys.Stat(name); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	f, err := fsys.OpenFile(name, CreateFlags, 0o644)
	if err != nil {
		return false, err
	}
	return true, f.Close()
}

// Copy copies n bytes between positions of files.
func Copy(dst io.WriterAt, to int64, src io.ReaderAt, from, n int64) error {
	buf := GetBuffer(RecoveryChunk)
	defer PutBuffer(buf)
	for done := int64(0); done < n; {
		b := (*buf)[:min(int64(len(*buf)), n-done)]
		if err := ReadFull(src, b, from+done); err != nil {
			return err
		}
		if _, err := dst.WriteAt(b, to+done); err != nil {
			return err
		}
		done += int64(len(b))
	}
	return nil
}

// A malformedError says why a file that is derived from the log cannot be trusted.
type malformedError string

func (e malformedError) Error() string { return string(e) }

// Malformed returns the error for an index or snapshot file with invalid content.
func Malformed(format string, args ...any) error { return malformedError(fmt.Sprintf(format, args...)) }

// NeedsRebuild reports whether err means that a derived file is missing, short or malformed, and not that the disk failed.
func NeedsRebuild(err error) bool {
	return err != nil &&
		(errors.As(err, new(malformedError)) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.ErrUnexpectedEOF))
}
