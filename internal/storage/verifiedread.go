package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A read verifies the batches that it returns, unless they were appended a moment ago (I33). So the tail of a log goes to the socket
// without being read, and an older batch costs one more copy from the page cache, and its CRC.

// freshStepMs is the granularity of freshBytes. Bytes stay fresh for one to four steps.
const freshStepMs = 500

// freshBytes knows which bytes at the end of the active segment were just appended. Only the appender writes it.
type freshBytes struct {
	from     atomic.Int64 // their first position
	markedMs atomic.Int64 // when the batch at marked was appended
	marked   int64
}

func (f *freshBytes) appended(pos int64) {
	now := nowMs()
	age := now - f.markedMs.Load()
	if 0 <= age && age < freshStepMs {
		return
	}
	if age < 0 || age >= 2*freshStepMs {
		f.marked = pos
	}
	f.from.Store(f.marked)
	f.marked = pos
	f.markedMs.Store(now)
}

func (f *freshBytes) includes(pos int64) bool {
	marked := f.markedMs.Load()
	age := nowMs() - marked
	return 0 <= age && age < 2*freshStepMs && pos >= f.from.Load()
}

// trusts reports whether the batches from pos on are returned without being verified.
func (l *Log) trusts(s *Segment, pos int64, o ReadOptions) bool {
	switch {
	case l.metadata: // it is verified at each start, and decoded by its readers
		return true
	case s.Damaged(), pos < s.writtenFrom:
		return false
	}
	return o.TrustWritten || s.isFresh(pos)
}

// isFresh reports whether the batches from pos on were appended a moment ago.
func (s *Segment) isFresh(pos int64) bool {
	ring := s.ring.Load()
	return ring != nil && ring.fresh.includes(pos)
}

// A span is the part of a segment that a read wants to return.
type span struct {
	offset   Offset // the one that was asked for
	from, to int64  // positions; from is that of the first batch that ends at or after offset, or size if none was found
	size     int64  // of the segment
	end      Offset // all its offsets are below it
	afterGap bool   // no batch was found that holds offset
}

// checkNoBatch is for a read that has found no batch. It returns an error unless the read may go on in the next segment. keeps I33
func (r *localRead) checkNoBatch() error {
	want := r.want
	want.from, want.to = want.size, want.size
	if _, err := r.log.verify(r.seg, r.file, want); err != nil {
		return err
	}
	if r.seg.Damaged() { // the segments after it may be missing
		return &CorruptError{r.log.partition, r.seg.FileName(), want.size, want.offset - 1, errAwaitsRepair}
	}
	return nil
}

// checkWithheld is for a read that is empty because its first batch reaches the limit. It verifies a batch whose offsets look wrong:
// a consumer would wait at such a batch forever.
func (r *localRead) checkWithheld() error {
	want := r.want
	if !want.afterGap && r.first.Last < want.end {
		return nil
	}
	want.to = r.first.Pos + r.first.Size
	_, err := r.log.verify(r.seg, r.file, want)
	return err
}

// trustedBytes returns how many of the n bytes from the first batch on the read may return. keeps I33
func (r *localRead) trustedBytes(n int64, o ReadOptions) (int64, error) {
	l, s, want := r.log, r.seg, r.want
	want.to = r.first.Pos + n
	if o.unverified {
		want.to = r.first.Pos + r.first.Size
	}
	if want.afterGap || (!o.unverified && !l.trusts(s, r.first.Pos, o)) {
		sound, err := l.verify(s, r.file, want)
		if err != nil {
			return 0, err
		}
		if sound < want.to {
			n = sound - r.first.Pos
		}
	} else if !l.metadata && !s.isFresh(r.first.Pos) { // no CRC shows the reader that the file is another one; keeps I37
		if err := l.checkIdentity(s, r.file); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// verify checks the batches of a span, and returns how far they are sound. It returns a *CorruptError if the first one is not,
// or if a batch with the offset may be hidden by damage before it.
//
// The base offset lies outside the CRC. It counts as right if the batch continues its predecessor, or fits before its successor.
func (l *Log) verify(s *Segment, f vfs.File, want span) (sound int64, _ error) {
	if err := l.checkIdentity(s, f); err != nil {
		return 0, err
	}
	c := batchfile.NewChecker(f, want.size)
	defer c.Close()
	c.ReadAheadTo = want.to + record.HeaderSize
	pos, next, err := s.batchBefore(&c, want.offset)
	if err != nil {
		return 0, err
	}
	var fault error
	for sound = pos; pos < want.size && (pos < want.to || sound < pos); {
		var h record.Entry
		var b batchfile.Location
		h, b, fault = c.Header(pos)
		if fault == nil && b.First < next {
			fault = fmt.Errorf("base offset %d follows offset %d", b.First, next-1)
			break
		}
		if sound = pos; fault != nil || pos >= want.to {
			break
		}
		returned := pos >= want.from // also a batch of which only the beginning fits
		if b.Last >= want.end {
			fault = fmt.Errorf("a batch claims the offsets %d to %d of a segment that ends at %d", b.First, b.Last, want.end)
		} else if returned {
			fault = l.CheckEpochOf(h)
		}
		if fault == nil && (returned || (pos < want.from && want.afterGap)) {
			fault = c.CheckCRC(h, b)
		}
		if fault != nil {
			break
		}
		if pos += b.Size; b.First == next || pos == want.size {
			sound = pos
		}
		next = b.Last + 1
	}
	switch {
	case c.Err != nil:
		return 0, c.Err
	case fault != nil && sound <= want.from:
		return 0, &CorruptError{l.partition, s.FileName(), sound, next - 1, fault}
	}
	return min(sound, want.to), nil
}

// batchBefore returns the position and the base offset of a batch from which a search for offset can begin. It is that of the
// index if the bytes there agree with it, and otherwise the beginning of the segment.
func (s *Segment) batchBefore(c *batchfile.Checker, offset Offset) (int64, Offset, error) {
	x, err := s.indexes()
	if err != nil {
		return 0, 0, err
	}
	for below := offset; ; {
		e, indexed, err := x.Lookup(below)
		if logfile.NeedsRebuild(err) {
			return 0, s.base, nil
		}
		if err != nil || !indexed {
			return 0, s.base, err
		}
		if _, b, fault := c.Header(int64(e.Pos)); fault == nil && b.Last == e.Offset {
			return b.Pos, max(b.First, s.base), nil
		}
		if below != offset {
			return 0, s.base, nil
		}
		below = e.Offset - 1 // either that entry or its batch is wrong, and a walk from the previous entry shows which
	}
}

// CheckEpochOf compares a batch's leader epoch with the leader epoch cache. Converted messages of magic 0 and 1 have epoch -1.
func (l *Log) CheckEpochOf(e record.Entry) error {
	if got, want := e.LeaderEpoch(), l.Epochs().At(e.LastOffset()); got != want && got != -1 && want != -1 {
		return fmt.Errorf("leader epoch %d at offset %d, want %d", got, e.BaseOffset(), want)
	}
	return nil
}

// readFailed handles the error of a read from s. A running truncation can look like corrupt bytes, so such a read is repeated with
// the log locked. If it meets them again, the segment is damaged.
func (l *Log) readFailed(s *Segment, err error, read func(next Offset) error) error {
	if !errors.As(err, new(*CorruptError)) {
		if s.Gone() || IsTemporary(err) {
			return err
		}
		if errors.Is(err, syscall.EIO) {
			l.RequestScrub()
			return err
		}
		if errors.Is(err, fs.ErrPermission) {
			return cmp.Or(l.MarkDamaged(s, err), err)
		}
		if failed := l.checkSize(s); failed != nil || !s.Damaged() {
			return cmp.Or(failed, err)
		}
	}
	if l.CheckEpochs() != nil { // the cache may be wrong, rather than the batch
		l.RequestScrub()
	}
	l.lockFiles()
	defer l.unlockFiles()
	segs := l.list()
	i := SegmentAt(segs, s.base)
	if segs[i] != s || s.Gone() {
		return ErrSegmentGone
	}
	err = read(nextBase(segs, i))
	if errors.Is(err, errOverwritten) {
		return cmp.Or(l.markUnproven(s, errOverwritten), err)
	}
	if corrupt, ok := errors.AsType[*CorruptError](err); ok {
		return cmp.Or(l.markDamaged(s, fmt.Errorf("corrupt at byte %d: %w", corrupt.Pos, corrupt.Err)), err)
	}
	return err
}

// nextBase returns the base offset of the segment after number i, or -1.
func nextBase(segs []*Segment, i int) Offset {
	if i+1 < len(segs) {
		return segs[i+1].base
	}
	return -1
}
