package vfs

import (
	"bytes"
	"io/fs"
	"time"
)

// Bytes returns a read-only File with the content p, so that a Region can refer to memory.
func Bytes(p []byte) File { return &bytesFile{p} }

type bytesFile struct{ content []byte }

func (f *bytesFile) ReadAt(p []byte, pos int64) (int, error) {
	return bytes.NewReader(f.content).ReadAt(p, pos)
}
func (f *bytesFile) Size() (int64, error)             { return int64(len(f.content)), nil }
func (*bytesFile) WriteAt([]byte, int64) (int, error) { return 0, fs.ErrPermission }
func (*bytesFile) Truncate(int64) error               { return fs.ErrPermission }
func (*bytesFile) Name() string                       { return "memory" }
func (*bytesFile) Sync() error                        { return nil }
func (*bytesFile) Close() error                       { return nil }
func (*bytesFile) ModTime() (time.Time, error)        { return time.Time{}, nil }

// InMemory returns the bytes of a region that refers to memory, and nil for one of a file.
func (r Region) InMemory() []byte {
	if f, inMemory := r.File.(*bytesFile); inMemory {
		return f.content[r.Pos:][:r.Len]
	}
	return nil
}

// HeapBytes returns the length of a region that refers to memory, and 0 for one of a file.
func (r Region) HeapBytes() int64 { return int64(len(r.InMemory())) }
