package journal

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/quire-log/quire/internal/storage/logfile"
)

const scanBufferBytes = 256 << 10

// A scanner reads the groups of consecutive files, and notices where some are missing.
type scanner struct {
	// each gets an entry and the position of its batches in f. They are valid during the call.
	each func(f *file, pos int64, e entry)

	number  uint64 // of the last intact group; 0 before the first
	damage  error  // the first that was found
	damages int
	group   []byte
	// inDoubt means that an invalid group which may have been fsynced follows the last intact one.
	inDoubt bool
	doubted uint64 // the number in the header of the last invalid group
}

// scan reads one file. Invalid bytes at its end are a torn group, zeros or the remains of an earlier use. Invalid bytes before an
// intact group are damage (J4), and so are unreadable bytes after the last one, and any invalid bytes of a parked file or of a group
// that this run has fsynced.
func (s *scanner) scan(f *file) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	disk := &sectorReader{file: f}
	r := bufio.NewReaderSize(io.NewSectionReader(disk, 0, size), scanBufferBytes)
	expected := int64(0) // where the next group belongs
	for pos := int64(0); pos+groupHeaderBytes <= size; {
		head, err := r.Peek(groupHeaderBytes)
		if err != nil {
			return err
		}
		h, step := groupHeader(head), int64(sectorBytes)
		mayBeGroup := h.salt() == f.id.salt && h.size() <= min(size-pos, groupBytesMax)
		if mayBeGroup {
			s.group = slices.Grow(s.group[:0], int(h.size()))[:h.size()]
			if err := s.read(disk, r, pos); err != nil {
				return err
			}
			if intact(s.group) {
				s.take(f, pos, expected)
				step = int64(padded(len(s.group)))
				expected = pos + step
			}
		}
		pos += step
		if step > int64(r.Buffered()) {
			r.Reset(io.NewSectionReader(disk, pos, size-pos))
		} else if _, err := r.Discard(int(step)); err != nil {
			return err
		}
	}
	switch {
	case disk.unreadableEnd > expected:
		s.damaged("%s cannot be read after byte %d: %w", f.path, expected, disk.err)
	case f.parked && size > expected, int64(f.end) > expected:
		s.damaged("%s is damaged after byte %d", f.path, expected)
	default:
		return s.examineEnd(disk, f.id.salt, expected, size)
	}
	return nil
}

// examineEnd looks at what follows a file's last intact group. A group of which the disk lacks a part was never fsynced. keeps J10
func (s *scanner) examineEnd(f io.ReaderAt, salt uint64, pos, size int64) error {
	if size-pos < groupHeaderBytes {
		return nil
	}
	h := make(groupHeader, groupHeaderBytes)
	if err := logfile.ReadFull(f, h, pos); err != nil {
		return err
	}
	// Half of the salt shows that a group begins here. The damage may be in the other half.
	if difference := h.salt() ^ salt; difference>>32 != 0 && uint32(difference) != 0 {
		return nil
	}
	rest := make([]byte, min(size-pos, groupBytesMax))
	if err := logfile.ReadFull(f, rest, pos); err != nil {
		return err
	}
	s.inDoubt = s.inDoubt || !lacksSector(rest, h.size()) || intactButForLength(rest)
	s.doubted = h.number()
	return nil
}

// intactButForLength reports whether the group at the start of b is intact with the length of its entries. It changes b.
func intactButForLength(b []byte) bool {
	end := groupHeaderBytes
	for e, ok := firstEntry(b[end:]); ok && e.token != 0 && e.partition.Topic != ""; e, ok = firstEntry(b[end:]) {
		end += e.size()
	}
	binary.BigEndian.PutUint32(b[20:], uint32(end-groupHeaderBytes))
	return intact(b[:end])
}

// read fills s.group from pos, where r is, without advancing r.
func (s *scanner) read(f io.ReaderAt, r *bufio.Reader, pos int64) error {
	buffered, err := r.Peek(min(len(s.group), r.Buffered()))
	if n := copy(s.group, buffered); err == nil && n < len(s.group) {
		_, err = io.ReadFull(io.NewSectionReader(f, pos+int64(n), int64(len(s.group)-n)), s.group[n:])
	}
	return err
}

// take passes on the entries of the intact group at pos.
func (s *scanner) take(f *file, pos, expected int64) {
	number := groupHeader(s.group).number()
	switch {
	case pos != expected:
		s.damaged("%s is damaged between byte %d and byte %d", f.path, expected, pos)
	case s.number > 0 && number > s.number+1: // a failed group's number is used again
		s.damaged("groups %d to %d are missing before %s", s.number+1, number-1, f.path)
	case s.number == 0 && s.inDoubt && number > 1 && number != s.doubted: // a start that found no intact group begins at 1
		s.damaged("the only group before %s is damaged", f.path)
	}
	s.number, s.inDoubt = number, false
	for at := groupHeaderBytes; at < len(s.group); {
		e, ok := firstEntry(s.group[at:])
		if !ok {
			s.damaged("%s has a malformed entry at byte %d", f.path, pos+int64(at))
			return
		}
		at += e.size()
		s.each(f, pos+int64(at-len(e.batches)), e)
	}
}

func (s *scanner) damaged(format string, args ...any) {
	s.damages++
	if s.damage == nil {
		s.damage = fmt.Errorf(format, args...)
	}
}
