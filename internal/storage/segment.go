package storage

import (
	"io"
	"os"
	"slices"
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
	at     *logfile.Dir
	config *atomic.Pointer[Config]
	event  func(kind string, offset Offset, format string, args ...any)
	// indexMu serialises loading and rebuilding the indexes of closed segments. It may be taken under the log's mu.
	indexMu lock.Mutex
}

// A Segment is a .log file and what belongs to it. Its descriptor is open while somebody reads or appends, and a while longer
// (see segments.File); what is known of a closed segment's indexes is read when first wanted.
type Segment struct {
	*segmentContext
	base Offset
	size atomic.Int64 // bytes that reads may see
	idx  atomic.Pointer[index.Set]
	cut  atomic.Bool              // the file was made shorter since its last fsync
	ring atomic.Pointer[tailRing] // where the last appended batches are; of the active segment
	memo atomic.Pointer[any]      // see SetMemo

	// view is the .log file as regions read it, so that a truncation can abort them.
	view atomic.Pointer[vfs.View]
	// txnsUnsaved means that the .txnindex on disk may differ from txns. The log's mu guards it.
	txnsUnsaved bool

	desc segments.File // the .log file; gone once it is deleted, or the log closed

	// mu guards the fields below. It is a leaf.
	mu   lock.Mutex
	txns []index.AbortedTxn // what .txnindex holds; loaded at Open

	// largest is the greatest timestamp so far and the last offset of the batch that has it. (-1, base) is none; known says
	// whether it was found out.
	largest      index.TimeEntry
	largestKnown bool
	modified     int64 // ms; the file's time, for segments whose records have none; 0: not known, as while it is active
}

func newSegment(shared *segmentContext, base Offset, size int64) *Segment {
	s := &Segment{segmentContext: shared, base: base, largest: index.TimeEntry{Timestamp: -1, Offset: base}}
	s.size.Store(size)
	return s
}

func (s *Segment) name(suffix string) string { return logfile.Name(s.base, suffix) }

// OpenFile opens the .log file, as segments.Opener.
func (s *Segment) OpenFile() (vfs.File, error) {
	return s.at.FS.OpenFile(s.at.Path(s.name(logfile.LogSuffix)), os.O_RDWR, 0)
}

// Acquire opens the .log file if need be, and keeps it open until release.
func (s *Segment) Acquire() (vfs.File, error) { return s.desc.Acquire(s) }

// Release gives back what acquire gave.
func (s *Segment) Release() { s.desc.Release() }

// Gone reports whether the segment was deleted, replaced or closed.
func (s *Segment) Gone() bool { return s.desc.Gone() }

// retire makes the last holder close the file, now or later.
func (s *Segment) retire() {
	s.desc.Retire()
	if idx := s.idx.Load(); idx != nil {
		idx.Close()
	}
}

// AbortedTxns returns the .txnindex entries; the slice only grows at its end.
func (s *Segment) AbortedTxns() []index.AbortedTxn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.txns
}

func (s *Segment) setAborted(txns []index.AbortedTxn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.txns = txns
}

// observe raises the largest timestamp to ms, which the batch ending at last has.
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

// LastModified is when the segment's file was last written, in ms. That of a closed segment is asked for once.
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

// A tailRing remembers where the last appended batches of the active segment are, so that a reader at the tail needs neither
// index nor scan. Its writer is the appender; readers take no lock: a slot that was overtaken while it was read no longer fits
// between its neighbours, and the reader falls back on the index.
//
//	ends[i]   last offset - base << 32 | position
//	heads[i]  base offset - base << 32 | size
type tailRing struct {
	n           atomic.Uint64 // batches so far
	ends, heads [tailSlots]atomic.Uint64
}

func (r *tailRing) add(first, last, pos, size int64) {
	n := r.n.Load()
	r.heads[n%tailSlots].Store(uint64(first)<<32 | uint64(size))
	r.ends[n%tailSlots].Store(uint64(last)<<32 | uint64(pos))
	r.n.Store(n + 1)
}

// find returns the first batch whose last offset is not below target (relative to the segment's base). past: target is beyond
// every batch. Neither ok nor past: the ring does not know.
func (r *tailRing) find(target int64) (b batchfile.Location, ok, past bool) {
	n := r.n.Load()
	// The slots read here are overwritten by the second append from now at the soonest.
	i := n
	for ; i > 0 && n-i < tailSlots-2; i-- {
		slot := (i - 1) % tailSlots
		head, end := r.heads[slot].Load(), r.ends[slot].Load()
		if int64(end>>32) < target {
			ok, past = i < n, i == n
			break
		}
		b = batchfile.Location{Pos: int64(end & 0xffffffff), Size: int64(head & 0xffffffff), First: Offset(head >> 32), Last: Offset(end >> 32)}
	}
	if i == 0 && n > 0 && b.Pos == 0 {
		ok = true // the segment's very first batch
	}
	if r.n.Load()-n > 1 {
		return batchfile.Location{}, false, false
	}
	return b, ok, past
}

// viewOf returns the current view of f, the segment's file, which the caller holds.
func (s *Segment) viewOf(f vfs.File) *vfs.View {
	for {
		v := s.view.Load()
		if v != nil && v.File == f {
			return v
		}
		s.view.CompareAndSwap(v, vfs.NewView(f)) // nobody holds an earlier descriptor
	}
}

// saveTxnIndex makes the active segment's .txnindex complete and durable (I11). The log's mu is held.
func (s *Segment) saveTxnIndex() error {
	if !s.txnsUnsaved {
		return nil
	}
	err := index.RewriteTxns(s.at, s.base, s.AbortedTxns())
	if err == nil {
		err = s.syncTxnIndex()
	}
	s.txnsUnsaved = err != nil
	return err
}

// syncTxnIndex makes the .txnindex, or its absence, durable.
func (s *Segment) syncTxnIndex() error {
	if len(s.AbortedTxns()) > 0 {
		if err := logfile.Sync(s.at.FS, s.at.Path(s.name(logfile.TxnIndexSuffix))); err != nil {
			return err
		}
	}
	return s.at.Sync()
}

// replaceTxnIndex makes txns the segment's aborted transactions, atomically and durably.
func (s *Segment) replaceTxnIndex(txns []index.AbortedTxn) (err error) {
	switch {
	case len(txns) == 0:
		err = index.RewriteTxns(s.at, s.base, nil)
	case !slices.Equal(txns, s.AbortedTxns()):
		err = vfs.ReplaceFile(s.at.FS, s.at.Path(s.name(logfile.TxnIndexSuffix)), index.EncodeTxns(txns))
	}
	if err != nil {
		return err
	}
	s.setAborted(txns)
	return s.syncTxnIndex()
}

// FirstBatchTimestamp is the greatest time of a segment's first batch; 0 if it has none.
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
		return 0, nil // whoever reads it all will say so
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
		if info, err := s.at.FS.Stat(s.at.Path(s.name(suffix))); err == nil {
			sizes[i] = info.Size()
		} else if !logfile.NeedsRebuild(err) {
			return 0, 0, err
		}
	}
	return sizes[0], sizes[1], nil
}
