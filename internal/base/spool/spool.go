package spool

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// MemoryBytesMax is how much a Spool holds before it needs a file.
const MemoryBytesMax = 4 << 20

// A Spool holds what was written to it. Its zero value is empty.
type Spool struct {
	memory  []byte // what follows the content of file
	file    *os.File
	size    int64 // of file
	hasName bool
}

// Write appends p. keeps I1
func (s *Spool) Write(p []byte) (int, error) {
	if len(s.memory)+len(p) <= MemoryBytesMax {
		s.memory = append(s.memory, p...)
		return len(p), nil
	}
	for _, part := range [][]byte{s.memory, p} {
		if err := s.store(part); err != nil {
			return 0, fmt.Errorf("cannot write a temporary file, whose directory TMPDIR names: %w", err)
		}
	}
	s.memory = s.memory[:0]
	return len(p), nil
}

func (s *Spool) store(p []byte) (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "quire-*"); err != nil {
			return err
		}
		s.hasName = os.Remove(s.file.Name()) != nil // Windows does not remove an open file. keeps I2
	}
	n, err := s.file.Write(p)
	s.size += int64(n)
	return err
}

// Reader reads all that was written. It is valid until the next Write.
func (s *Spool) Reader() io.Reader {
	if s.file == nil {
		return bytes.NewReader(s.memory)
	}
	return io.MultiReader(io.NewSectionReader(s.file, 0, s.size), bytes.NewReader(s.memory))
}

// Close removes the file.
func (s *Spool) Close() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	if s.hasName {
		err = errors.Join(err, os.Remove(s.file.Name()))
	}
	return err
}

// Keep returns a function that reads the rest of r anew at each call. A regular file is read in its place, up to its present end.
// Anything else is first copied into the Spool.
func (s *Spool) Keep(r io.Reader) (func() io.Reader, error) {
	if f, isFile := r.(*os.File); isFile {
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() && info.Size() > 0 {
			start, err := f.Seek(0, io.SeekCurrent)
			return func() io.Reader { return io.NewSectionReader(f, start, info.Size()-start) }, err
		}
	}
	_, err := io.Copy(s, r)
	return s.Reader, err
}
