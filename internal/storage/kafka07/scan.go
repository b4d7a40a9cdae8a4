package kafka07

import (
	"errors"
	"fmt"
	"os"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
)

// A GapError reports that a file does not begin at the offset where the previous file ends.
type GapError struct{ End, Next Offset }

func (e *GapError) Error() string {
	if e.Next < e.End {
		return fmt.Sprintf("the file begins at offset %d, within the one before it, which ends at %d", e.Next, e.End)
	}
	return fmt.Sprintf("offsets %d to %d are missing before this file", e.End, e.Next-1)
}

// An Item is an entry that a Scanner found, or the invalid bytes or gap in its place.
type Item struct {
	File   string // the file's name, without its directory
	Pos    int64  // the position in File
	Offset Offset // the offset in the log
	Size   int64  // the entry's size; 0 if it is unknown, and the rest of the file is skipped
	Magic  byte
	Attrs  byte
	CRC    uint32
	Err    error // why the entry is invalid, or nil
	Entry  Entry // valid until the next call of Next; nil if it is malformed or larger than EntryMax
}

// Codec returns the payload's compression codec.
func (i Item) Codec() (record.Codec, error) { return header{attrs: i.Attrs}.codec() }

// A Scanner reads a partition's files in order, and reports every entry, valid or not. It changes nothing. After an
// entry with a wrong CRC, it continues with the next entry. After a malformed header, it continues with the next file.
type Scanner struct {
	// EntryMax is the size of the largest entry that is returned in Item.Entry.
	EntryMax int

	fs         vfs.FS
	dir        string
	files      []fileInfo
	i          int // the index of the current file
	file       vfs.File
	walk       *walker
	gapChecked bool // a gap before file i has been looked for
	item       Item
	entry      []byte
	read       int64 // the total size of the files before i
	err        error
}

// scanEntryMax is the default of EntryMax.
const scanEntryMax = 256 << 20

// Scan returns a Scanner for a partition's directory, or for a single file.
func Scan(fsys vfs.FS, name string) (*Scanner, error) {
	s := &Scanner{EntryMax: scanEntryMax, fs: fsys, dir: name}
	info, err := fsys.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		s.files, err = listFiles(fsys, name)
		return s, err
	}
	base, ok := parseFileName(path.Base(name))
	if !ok {
		return nil, &DirError{name, errors.New("a log's file is named for its first offset, such as " + fileName(0))}
	}
	s.dir, s.files = path.Dir(name), []fileInfo{{path.Base(name), base, info.Size()}}
	return s, nil
}

// Files returns the number of files.
func (s *Scanner) Files() int { return len(s.files) }

// Bytes returns the total size of the files. Done returns how many of those bytes have been scanned.
func (s *Scanner) Bytes() (n int64) {
	for _, f := range s.files {
		n += f.size
	}
	return n
}

func (s *Scanner) Done() int64 {
	if s.walk == nil {
		return s.read
	}
	return s.read + s.walk.pos
}

// First returns the base offset of the first file. End returns the offset at which the last file ends.
func (s *Scanner) First() Offset {
	if len(s.files) == 0 {
		return 0
	}
	return s.files[0].base
}

func (s *Scanner) End() Offset {
	if len(s.files) == 0 {
		return 0
	}
	return s.files[len(s.files)-1].end()
}

// SkipTo skips the files that end at or before offset. Call it before the first Next.
func (s *Scanner) SkipTo(offset Offset) {
	for s.i < len(s.files)-1 && s.files[s.i+1].base <= offset {
		s.read += s.files[s.i].size
		s.i++
	}
	s.gapChecked = true
}

// Next advances to the next Item. It returns false at the end, or after an I/O error, which Err returns.
func (s *Scanner) Next() bool {
	for s.err == nil && s.i < len(s.files) {
		f := s.files[s.i]
		if !s.gapChecked {
			s.gapChecked = true
			if s.i > 0 && s.files[s.i-1].end() != f.base {
				s.item = Item{File: f.name, Offset: f.base, Err: &GapError{s.files[s.i-1].end(), f.base}}
				return true
			}
		}
		if s.walk == nil {
			file, err := s.fs.OpenFile(path.Join(s.dir, f.name), os.O_RDONLY, 0)
			if err != nil {
				return s.fail(err)
			}
			s.file, s.walk = file, newWalker(file, 0, f.size)
		}
		if s.walk.done() {
			if err := s.closeFile(); err != nil {
				return s.fail(err)
			}
			s.read += f.size
			s.i, s.gapChecked = s.i+1, false
			continue
		}
		if err := s.readItem(f); err != nil {
			return s.fail(fmt.Errorf("%s: %w", f.name, err))
		}
		return true
	}
	return false
}

// readItem sets s.item to the entry at the walker's position, and advances the walker.
func (s *Scanner) readItem(f fileInfo) error {
	w := s.walk
	s.item = Item{File: f.name, Pos: w.pos, Offset: f.base + Offset(w.pos)}
	h, invalid, err := w.header()
	if err != nil {
		return err
	}
	if invalid != nil {
		s.item.Err = invalid
		w.pos = w.size
		return nil
	}
	s.item.Size, s.item.Magic, s.item.Attrs, s.item.CRC = h.size, h.magic, h.attrs, h.crc
	if h.size > int64(s.EntryMax) {
		crc, err := w.crc(h)
		if err != nil {
			return err
		}
		if crc != h.crc {
			s.item.Err = &CRCError{h.crc, crc}
		}
	} else {
		if int64(cap(s.entry)) < h.size {
			s.entry = make([]byte, h.size)
		}
		b := s.entry[:h.size]
		if buffered, err := w.peek(w.pos, headerMin); err != nil {
			return err
		} else if n := copy(b, buffered); int64(n) < h.size {
			if err := readFull(w.f, b[n:], w.pos+int64(n)); err != nil {
				return err
			}
		}
		s.item.Entry = b
		s.item.Err = s.item.Entry.Check()
	}
	w.pos += h.size
	return nil
}

// Item returns the current item.
func (s *Scanner) Item() Item { return s.item }

// Err returns the I/O error that stopped Next, or nil.
func (s *Scanner) Err() error { return s.err }

func (s *Scanner) fail(err error) bool {
	s.err = err
	return false
}

func (s *Scanner) closeFile() error {
	if s.walk == nil {
		return nil
	}
	s.walk.close()
	err := s.file.Close()
	s.walk, s.file = nil, nil
	return err
}

// Close closes the current file.
func (s *Scanner) Close() error { return s.closeFile() }
