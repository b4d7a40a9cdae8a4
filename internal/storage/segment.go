package storage

import (
	"io"
	"os"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// ErrSegmentGone means that a segment was deleted, replaced or closed after it was listed. List the segments again.
var ErrSegmentGone = segments.ErrGone

// A segmentContext is what the segments of one log share.
type segmentContext struct {
	dir    *logfile.Dir
	config *atomic.Pointer[Config]
	event  func(kind EventKind, offset Offset, format string, args ...any)
	// indexMu serialises loading and rebuilding the indexes of closed segments. It may be taken under the log's mu.
	indexMu lock.Mutex

	scrubRequested atomic.Bool // see RequestScrub
	everDamaged    atomic.Bool // some segment is, or was, damaged
	rederiving     atomic.Bool // a repair is replacing a segment, and has yet to derive the log's state again
}

// A Segment is a .log file with its indexes. The file is open while it is in use, and for a while after that (see
// segments.File). A closed segment's indexes are loaded on first use.
type Segment struct {
	*segmentContext
	base      Offset
	size      atomic.Int64 // bytes that reads may see
	idx       atomic.Pointer[index.Set]
	needsSync atomic.Bool              // it was trimmed or closed since its last fsync
	ring      atomic.Pointer[tailRing] // the latest batches; nil unless the segment is active
	memo      atomic.Pointer[any]      // see SetMemo
	listed    atomic.Bool              // see catalog
	replacing atomic.Bool              // see listAsReplacing
	firstCRC  atomic.Uint32            // see logfile.ListedSegment
	damage    atomic.Int32             // a logfile.Health; changed under the log's mu

	confirmedLargest atomic.Pointer[index.TimeEntry] // see largestForLookup

	// writtenFrom is a position from which on this process wrote every byte.
	writtenFrom int64

	// emptyBelow is a position from which on every batch has records. Only the batches that this process wrote are known.
	emptyBelow atomic.Int64

	// view is the .log file as regions read it, so that a truncation can abort them.
	view atomic.Pointer[vfs.View]
	// txnsUnsaved means that the .txnindex on disk may differ from txns. The log's appendMu guards it.
	txnsUnsaved bool
	// expiry is why retention has asked to delete the segment, or nil. The log's mu guards it.
	expiry *string

	file segments.File // the .log file; retired when the segment is deleted or the log closes

	// mu guards the fields below. It is a leaf.
	mu   lock.Mutex
	txns index.TxnList // what .txnindex holds; loaded by OpenLog

	// largest is the largest timestamp and its batch's last offset, or (-1, base) if there is none. It
	// is valid only if largestKnown is set.
	largest      index.TimeEntry
	largestKnown bool
	// modified is the file's modification time in ms, which stands in if no record has a timestamp. It is 0 if unknown,
	// as it is while the segment is active.
	modified int64
}

func newSegment(shared *segmentContext, base Offset, size int64) *Segment {
	s := &Segment{segmentContext: shared, base: base, writtenFrom: size, largest: index.TimeEntry{Timestamp: -1, Offset: base}}
	s.size.Store(size)
	s.emptyBelow.Store(size)
	return s
}

func (s *Segment) name(suffix string) string { return logfile.Name(s.base, suffix) }

// OpenFile opens the .log file, as segments.Opener.
func (s *Segment) OpenFile() (vfs.File, error) {
	return s.dir.FS.OpenFile(s.dir.Path(s.FileName()), os.O_RDWR, 0)
}

// Acquire opens the .log file if necessary, and keeps it open until Release. Clients that only read use Open.
func (s *Segment) Acquire() (vfs.File, error) { return s.file.Acquire(s) }

// Release undoes one Acquire.
func (s *Segment) Release() { s.file.Release() }

// Gone reports whether the segment was deleted, replaced or closed.
func (s *Segment) Gone() bool { return s.file.Gone() }

// retire marks the segment as gone. Its file closes when the last holder releases it.
func (s *Segment) retire() {
	s.file.Retire()
	if idx := s.idx.Load(); idx != nil {
		idx.Close()
	}
}

// observe records the max timestamp of an appended batch that ends at offset last.
func (s *Segment) observe(ms int64, last Offset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ms > s.largest.Timestamp {
		s.largest = index.TimeEntry{Timestamp: ms, Offset: last}
	}
	s.largestKnown = true
}

func (s *Segment) largestSoFar() (e index.TimeEntry, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.largest, s.largestKnown
}

func (s *Segment) setLargest(e index.TimeEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.largest, s.largestKnown = e, true
}

// LastModified returns the file's modification time in ms. A closed segment caches it.
func (s *Segment) LastModified() (int64, error) {
	s.mu.Lock()
	ms := s.modified
	s.mu.Unlock()
	if ms != 0 {
		return ms, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return -1, err
	}
	defer s.Release()
	closed := s.ring.Load() == nil
	t, err := f.ModTime()
	if err != nil {
		return -1, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ms = t.UnixMilli(); closed && s.ring.Load() == nil {
		s.modified = ms
	}
	return ms, nil
}

// tailSlots is how many of the last batches a ring remembers.
const tailSlots = 8

// A tailRing remembers where the latest batches of the active segment are, so that a reader at the end needs neither
// the index nor a scan. Only the appender writes it. Readers take no lock: if appends may have overwritten a slot while
// it was read, the reader falls back to the index.
//
//	ends[i]   last offset - base << 32 | position
//	heads[i]  base offset - base << 32 | size
type tailRing struct {
	n           atomic.Uint64 // batches so far
	ends, heads [tailSlots]atomic.Uint64
	fresh       freshBytes
}

// noBatches is the ring of the active segments that are not open for appends. It never changes.
var noBatches tailRing

func (r *tailRing) add(first, last, pos, size int64) {
	r.fresh.appended(pos)
	n := r.n.Load()
	r.heads[n%tailSlots].Store(uint64(first)<<32 | uint64(size))
	r.ends[n%tailSlots].Store(uint64(last)<<32 | uint64(pos))
	r.n.Store(n + 1)
}

// find returns the first batch that ends at or after target, which is relative to the segment's base offset. past means
// that target is beyond every batch. If neither ok nor past is set, the caller must use the index.
func (r *tailRing) find(target int64) (b batchfile.Location, ok, past bool) {
	n := r.n.Load()
	// The next two appends cannot overwrite the slots that are read here.
	i := n
	for ; i > 0 && n-i < tailSlots-2; i-- {
		slot := (i - 1) % tailSlots
		head, end := r.heads[slot].Load(), r.ends[slot].Load()
		if int64(end>>32) < target {
			ok, past = i < n, i == n
			break
		}
		b = batchfile.Location{
			Pos: int64(end & 0xffffffff), Size: int64(head & 0xffffffff),
			First: Offset(head >> 32), Last: Offset(end >> 32),
		}
	}
	if i == 0 && n > 0 && b.Pos == 0 {
		ok = true // the segment's very first batch
	}
	if r.n.Load()-n > 1 {
		return batchfile.Location{}, false, false
	}
	return b, ok, past
}

// isAtTail reports whether an offset is in one of the last batches that were appended, which the page cache is likely to have.
func (s *Segment) isAtTail(offset Offset) bool {
	ring := s.ring.Load()
	if ring == nil {
		return false
	}
	_, found, past := ring.find(int64(offset - s.base))
	return found || past
}

// viewOf returns the current view of f, the segment's file, which the caller holds.
func (s *Segment) viewOf(f vfs.File) *vfs.View {
	for {
		v := s.view.Load()
		if v != nil && v.File == f {
			return v
		}
		s.view.CompareAndSwap(v, vfs.NewView(f, &s.scrubRequested)) // a view of an earlier descriptor has no readers left
	}
}

// FirstBatchTimestamp returns the max timestamp of the segment's first batch, or 0 if it has none.
func (s *Segment) FirstBatchTimestamp() (int64, error) {
	size := s.size.Load()
	if size == 0 {
		return 0, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.Release()
	var head [record.HeaderSize]byte
	b := head[:min(size, record.HeaderSize)]
	if err := logfile.ReadFull(f, b, 0); err != nil {
		if err == io.ErrUnexpectedEOF {
			return 0, ErrSegmentGone // truncated
		}
		return 0, err
	}
	h, _, err := batchfile.ParseHeader(b, size)
	if err != nil {
		return 0, nil // a read or a scrub reports the corruption
	}
	return max(h.MaxTimestamp(), 0), nil
}

// BaseOffset is the lowest offset that the segment may hold.
func (s *Segment) BaseOffset() Offset { return s.base }

// Size is the bytes of the .log file that readers may see.
func (s *Segment) Size() int64 { return s.size.Load() }

// FileName is the name of the .log file.
func (s *Segment) FileName() string { return s.name(logfile.LogSuffix) }

// SetMemo caches one value that a client computed from a closed segment's batches. A truncation drops it.
func (s *Segment) SetMemo(value any) { s.memo.Store(&value) }

// Memo returns the value of SetMemo, or nil.
func (s *Segment) Memo() any {
	if value := s.memo.Load(); value != nil {
		return *value
	}
	return nil
}

// IndexSizes returns the sizes of a closed segment's offset and time index without loading them. A missing one has size 0.
func (s *Segment) IndexSizes() (offsets, times int64, _ error) {
	if x := s.idx.Load(); x != nil {
		offsets, times = x.Sizes()
		return offsets, times, nil
	}
	var sizes [2]int64
	for i, suffix := range []string{logfile.IndexSuffix, logfile.TimeIndexSuffix} {
		if info, err := s.dir.FS.Stat(s.dir.Path(s.name(suffix))); err == nil {
			sizes[i] = info.Size()
		} else if !logfile.NeedsRebuild(err) {
			return 0, 0, err
		}
	}
	return sizes[0], sizes[1], nil
}
