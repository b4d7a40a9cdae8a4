package kafka07

import (
	"encoding/binary"
	"os"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A segment is a file of a log.
type segment struct {
	fs    vfs.FS
	dir   string
	name  string
	base  Offset
	size  atomic.Int64 // the bytes that readers may see
	desc  segments.File
	index entryIndex
}

func (s *segment) path() string { return s.dir + "/" + s.name }

func (s *segment) end() Offset { return s.base + Offset(s.size.Load()) }

// OpenFile implements segments.Opener.
func (s *segment) OpenFile() (vfs.File, error) { return s.fs.OpenFile(s.path(), os.O_RDWR, 0) }

func (s *segment) acquire() (vfs.File, error) { return s.desc.Acquire(s) }

func (s *segment) release() { s.desc.Release() }

// find returns the index of the segment that holds offset. For an offset in a gap or before the log, it returns the
// next segment. For the log end offset, it returns the active segment.
func find(segs []*segment, offset Offset) int {
	i := sort.Search(len(segs), func(i int) bool { return segs[i].base > offset }) - 1
	switch {
	case i < 0:
		return 0
	case i < len(segs)-1 && offset >= segs[i].end():
		return i + 1
	}
	return i
}

// indexInterval is the least distance in bytes between two positions of an entryIndex. The index then takes half a MiB
// of memory per GiB of log.
const indexInterval = 16 << 10

// An entryIndex is a sparse, in-memory index of the positions at which a segment's entries begin. A client's offset is
// valid only if an entry begins there, and the bytes alone cannot show that, because a payload can look like an entry.
// Appends and recovery fill the index. In an older file, the first read scans the headers up to its position.
type entryIndex struct {
	// mu guards the fields below. No other lock is taken while it is held.
	mu        sync.Mutex
	positions []int64 // ascending, and at least indexInterval apart
	end       int64   // the index covers the bytes below this; an entry begins here, or the segment ends
}

// addEntry records an entry from pos to next. It does nothing unless pos is the end of the indexed range.
func (s *entryIndex) addEntry(pos, next int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pos == s.end {
		s.extend(next)
	}
}

// addEntries is addEntry for each entry of a message set that was written at pos.
func (s *entryIndex) addEntries(pos int64, set []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pos != s.end {
		return
	}
	for at := 0; at < len(set); {
		at += lengthSize + int(binary.BigEndian.Uint32(set[at:]))
		s.extend(pos + int64(at))
	}
}

// extend extends the indexed range to next. mu is held.
func (s *entryIndex) extend(next int64) {
	last := int64(0)
	if n := len(s.positions); n > 0 {
		last = s.positions[n-1]
	}
	if next-last >= indexInterval {
		s.positions = append(s.positions, next)
	}
	s.end = next
}

// floor returns the last indexed position at or before pos. beyond is true if pos is at or after the end of the indexed
// range.
func (s *entryIndex) floor(pos int64) (at int64, beyond bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pos >= s.end {
		return s.end, true
	}
	i := sort.Search(len(s.positions), func(i int) bool { return s.positions[i] > pos })
	if i == 0 {
		return 0, false
	}
	return s.positions[i-1], false
}

// entryBeginsAt reports whether an entry begins at pos. f is the segment's file, and size its readable bytes.
func (s *segment) entryBeginsAt(f vfs.File, pos, size int64) (bool, error) {
	from, beyond := s.index.floor(pos)
	if from == pos {
		return true, nil
	}
	w := newWalker(f, from, size)
	defer w.close()
	w.until = pos
	for w.pos < pos {
		h, invalid, err := w.header()
		if err != nil {
			return false, err
		}
		if invalid != nil {
			// The scan cannot pass a malformed header. So pos counts as an entry if the bytes there have a valid CRC.
			w.pos, w.until = pos, size
			_, invalid, err = w.check()
			return invalid == nil, err
		}
		if beyond {
			s.index.addEntry(w.pos, w.pos+h.size)
		}
		w.pos += h.size
	}
	return w.pos == pos, nil
}
