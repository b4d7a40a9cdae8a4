package cleaner

import (
	"fmt"
	"sort"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A spool holds the batches that the backward pass has filtered, so that the second pass need not decompress them
// again. It is only a cache: the second pass rebuilds a batch that is missing or does not match.
//
// Its file is never fsynced, and is unlinked as soon as it is created. If the process dies in between, Quire or Kafka
// removes it at the next start because of its suffix, .deleted.
//
// The file is a sequence of blocks, each with the batches of one backwardChunk in offset order. It takes at most
// spoolBytesMax, and at most 1/spoolShare of the volume's free space. A full disk stops the spooling.
type spool struct {
	f      vfs.File
	limit  int64
	blocks []spoolBlock // by chunk; each is set by the worker of that chunk, and read in the second pass

	// mu guards the fields below. No lock is taken under it.
	mu   lock.Mutex
	size int64
	full bool
}

// A spoolBlock locates the batches of a chunk. Its size is 0 if none were spooled.
type spoolBlock struct {
	first     Offset // the base offset of the chunk's first batch, spooled or not
	pos, size uint32
}

const (
	spoolSuffix   = ".spool"
	spoolBytesMax = 1 << 30 // fits a uint32
	spoolShare    = 16
)

// newSpool creates an empty spool for a number of chunks in a log's directory. A limit other than 0 replaces
// spoolBytesMax.
func newSpool(at *logfile.Dir, base Offset, chunks int, limit int64) (*spool, error) {
	usage, err := at.FS.Usage(at.Name())
	if err != nil {
		return nil, err
	}
	f, err := at.Scratch(base, spoolSuffix)
	if err != nil {
		return nil, err
	}
	if limit == 0 {
		limit = spoolBytesMax
	}
	if usage.Known() {
		limit = min(limit, usage.Usable/spoolShare)
	}
	return &spool{f: f, limit: limit, blocks: make([]spoolBlock, chunks)}, nil
}

// close frees the spool's disk space. A nil spool is empty.
func (s *spool) close() {
	if s != nil {
		_ = s.f.Close() // its content is no longer needed
	}
}

// put writes the batches of chunk n. Once the spool is full, it discards them and all later ones.
func (s *spool) put(n int, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	s.mu.Lock()
	pos := s.size
	if s.full = s.full || pos+int64(len(b)) > s.limit; !s.full {
		s.size += int64(len(b))
	}
	full := s.full
	s.mu.Unlock()
	if full {
		return nil
	}
	if _, err := s.f.WriteAt(b, pos); err != nil {
		if vfs.Exhausted(err) {
			s.mu.Lock()
			s.full = true
			s.mu.Unlock()
			return nil
		}
		return fmt.Errorf("writing the compaction spool: %w", err)
	}
	s.blocks[n].pos, s.blocks[n].size = uint32(pos), uint32(len(b))
	return nil
}

// A spoolReader looks up spooled batches. Ascending lookups read each block once.
type spoolReader struct {
	of    *spool // the spool of the loaded block
	n     int    // the index of the loaded block
	asked Offset // the base offset of the last lookup
	buf   []byte
	rest  []byte // the part of the block after that lookup
}

// find returns the spooled batch with this base offset and number of records, or nil. It is valid until the next call.
func (r *spoolReader) find(s *spool, base Offset, records int) record.Batch {
	if s == nil {
		return nil
	}
	n := sort.Search(len(s.blocks), func(i int) bool { return s.blocks[i].first > base }) - 1
	if n < 0 || s.blocks[n].size == 0 {
		return nil
	}
	if r.of != s || r.n != n || base <= r.asked {
		if !r.load(s, n) {
			return nil
		}
	}
	r.asked = base
	for len(r.rest) > 0 {
		e, err := record.FirstEntry(r.rest)
		if err != nil {
			r.rest = nil
			return nil
		}
		if e.BaseOffset() > base {
			return nil
		}
		r.rest = r.rest[len(e):]
		if e.BaseOffset() == base {
			if e.Check() != nil || e.Magic() != 2 || int(e.Batch().Count()) != records {
				return nil
			}
			return e.Batch()
		}
	}
	return nil
}

// load reads block n.
func (r *spoolReader) load(s *spool, n int) bool {
	r.of = nil
	block := &s.blocks[n]
	if cap(r.buf) < int(block.size) {
		r.buf = make([]byte, block.size)
	}
	r.rest = r.buf[:block.size]
	if logfile.ReadFull(s.f, r.rest, int64(block.pos)) != nil || len(r.rest) < record.MinEntry {
		r.rest = nil
		return false
	}
	r.of, r.n = s, n
	return true
}

// forget drops the reference to a closed spool, and a large buffer.
func (r *spoolReader) forget() {
	if r.of, r.rest = nil, nil; cap(r.buf) > reusedBufferMax {
		r.buf = nil
	}
}
