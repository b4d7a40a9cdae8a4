package storage

import (
	"errors"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Data is the result of a read, as regions of .log files. Release it once, after the last use of its regions.
type Data struct {
	Regions []vfs.Region // of one segment; only ReadRecords returns several
	Size    int64        // bytes of all regions
	// First is the base offset of the first batch, at or below the offset asked for.
	First Offset
	// UpperBound is above every offset in Regions. It is the limit for AbortedTransactions.
	UpperBound Offset
	// FromRemote is set by a RemoteTier. Regions then refer to its memory.
	FromRemote RemoteBatches

	held *Segment
}

// Remote reports whether the data came from remote storage.
func (d *Data) Remote() bool { return d.FromRemote != nil }

// Segment returns the local segment that Regions refer to, or nil.
func (d *Data) Segment() *Segment { return d.held }

// Release releases the files. It may be called on the zero Data.
func (d *Data) Release() {
	if d.held != nil {
		d.held.Release()
		*d = Data{}
	} else if d.Remote() {
		d.FromRemote.Release()
		*d = Data{}
	}
}

// ReadOptions bound a read.
type ReadOptions struct {
	MaxBytes int64
	// Limit is the first offset to withhold: the high watermark, the last stable offset or the log end offset.
	Limit Offset
	// MinOneBatch returns the first batch whole even if it exceeds MaxBytes. Without it, such a read is empty.
	MinOneBatch bool
	// RemoteDeadline is when a read below the local segments fails with ErrRemotePending. Zero means in half a second.
	RemoteDeadline time.Time
	// NoEmptyBatch makes ReadRecords search for empty batches also in a log that is not known to have been erased.
	NoEmptyBatch bool
	// TrustWritten returns the batches that this process wrote without verifying them, however old they are. It does not trust their file.
	TrustWritten bool
	// Queued makes a read that is not at the end of the log take turns with the others of its disk. See vfs.View.Queued.
	Queued bool
	// Reserve, if not nil, is told how much memory a remote or filtered read is about to take. It may wait, and its error ends the read.
	Reserve func(bytes int64) error

	unverified bool // the caller verifies what it uses
}

func (o *ReadOptions) reserve(bytes int64) error {
	if o.Reserve == nil {
		return nil
	}
	return o.Reserve(bytes)
}

// listRetries bounds how often a read restarts because its segment was deleted or replaced.
const listRetries = 100

// Read returns batches from the one that holds offset, or from the next one. MaxBytes may cut the last batch short, but not the first.
// A batch that reaches Limit is left out whole, so a read at Limit is empty. An offset below the log start offset or
// above the log end offset is an *OutOfRangeError. A read ends before damage, and one that begins there is a *CorruptError.
func (l *Log) Read(offset Offset, o ReadOptions) (d Data, err error) {
	filter := l.config.Load().Filter
	pending := l.filter.pending(filter) // before the read, whose segment may be rewritten right after it
	err = l.WithSegments(func(segs []*Segment) error {
		d, err = l.read(segs, offset, o)
		return err
	})
	if filter != nil && d.held != nil && d.held.Damaged() { // it may be a copy from before the erasure
		pending = true
	}
	if err == nil && d.Size > 0 && (pending || (filter != nil && d.Remote())) {
		if err = l.hideFiltered(&d, filter, o); err != nil {
			d.Release()
		}
	}
	return d, err
}

// readable waits for a running change of the log, and returns an error if the log has failed or is closed.
func (l *Log) readable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usable()
}

func (l *Log) read(segs []*Segment, offset Offset, o ReadOptions) (Data, error) {
	start, end := l.StartOffset(), l.EndOffset()
	if offset < start || offset > end {
		return Data{}, &OutOfRangeError{l.partition, offset, start, end}
	}
	limit := min(o.Limit, end)
	if offset < segs[0].base && offset < limit && l.Tiered() {
		tier, err := l.remote.tierFor(offset)
		if err != nil {
			return Data{}, err
		}
		o.Limit = limit
		return tier.Read(offset, o)
	}
	for i := SegmentAt(segs, offset); i < len(segs); i++ {
		if offset >= limit || segs[i].base >= limit {
			break
		}
		d, ok, err := l.readSegment(segs[i], nextBase(segs, i), offset, limit, o)
		if err != nil {
			o.Queued = false // it must not wait with the log locked
			err = l.readFailed(segs[i], err, func(next Offset) (err error) {
				d, ok, err = l.readSegment(segs[i], next, offset, min(limit, l.EndOffset()), o)
				return err
			})
		}
		if ok || err != nil {
			return d, err
		}
	}
	return Data{First: offset, UpperBound: offset}, nil
}

// readSegment reads from one segment. next is the next segment's base offset, or -1. ok means that the result is final,
// even if it is empty.
func (l *Log) readSegment(s *Segment, next, offset, limit Offset, o ReadOptions) (d Data, ok bool, err error) {
	if s.Unproven() {
		return d, false, &CorruptError{l.partition, s.FileName(), 0, s.base - 1, errAwaitsRepair}
	}
	f, err := s.Acquire()
	if err != nil {
		return d, false, err
	}
	defer func() {
		if d.held == nil {
			s.Release()
		}
	}()
	view := s.viewOf(f) // before the size, which a truncation lowers before it cuts the view
	if o.Queued && !s.isAtTail(offset) {
		view = view.Queued()
		view.AcquireReadSlot()
		defer view.ReleaseReadSlot()
	}
	// Load the size before the end offset, so that every batch within the size is below that end (see Log).
	size := s.size.Load()
	end := l.EndOffset()
	if next >= 0 {
		end = next
	}
	first, found, err := s.locate(f, offset, size)
	if err != nil {
		return d, false, err
	}
	// Compaction leaves gaps, but so does damage that hides a batch from the search.
	want := span{offset: offset, from: first.Pos, size: size, end: end, afterGap: !found || first.First > offset}
	r := localRead{log: l, seg: s, file: f, first: first, want: want}
	if !found {
		return d, false, r.checkNoBatch()
	}
	if first.Last >= limit {
		return Data{First: offset, UpperBound: offset}, true, r.checkWithheld()
	}
	n, bound, fits, err := r.measure(limit, o)
	if err != nil {
		return d, false, err
	}
	if !fits {
		return Data{First: first.First, UpperBound: first.First}, true, nil
	}
	n, err = r.trustedBytes(n, o)
	if err != nil {
		return d, false, err
	}
	return Data{
		Regions: []vfs.Region{{File: view, Pos: first.Pos, Len: n}}, Size: n,
		First: first.First, UpperBound: bound, held: s,
	}, true, nil
}

// A localRead is a read from one segment, after the search for its first batch. measure finds its bytes, and the methods in
// verifiedread.go decide whether to trust them.
type localRead struct {
	log   *Log
	seg   *Segment
	file  vfs.File
	first batchfile.Location // if the search has found one
	want  span               // without its field to, which each check sets
}

// measure returns how many bytes from the first batch on are within limit and o.MaxBytes, and an offset above all of theirs.
// fits is false if o leaves no room for the first batch.
func (r *localRead) measure(limit Offset, o ReadOptions) (n int64, bound Offset, fits bool, err error) {
	stop, bound := r.want.size, r.want.end
	if bound > limit {
		b, beyond, err := r.seg.locate(r.file, limit, r.want.size)
		if err != nil {
			return 0, 0, false, err
		}
		if beyond {
			stop = b.Pos
		}
		bound = limit
	}
	n = stop - r.first.Pos
	if n <= o.MaxBytes {
		return n, bound, true, nil
	}
	n = max(o.MaxBytes, 0)
	if o.MinOneBatch && n < r.first.Size {
		n = r.first.Size
	}
	if n < r.first.Size { // keeps I40
		return 0, 0, false, nil
	}
	if r.log.anyAborted.Load() {
		bound, err = r.seg.upperBound(r.file, r.first.Pos+n, r.want.size, bound)
	}
	return n, bound, true, err
}

// ReadRemote reads the copy that remote storage has of an offset, also if a local segment has it too. Its errors are *RemoteError.
func (l *Log) ReadRemote(offset Offset, o ReadOptions) (Data, error) {
	tier, err := l.remote.tierFor(offset)
	if err != nil {
		return Data{}, err
	}
	return tier.Read(offset, o)
}

// An AbortedTransaction is a producer's transaction that ended in abort.
type AbortedTransaction struct {
	ProducerID  int64
	FirstOffset Offset
}

// AbortedTransactions lists those that overlap [from, upperBound), in the order in which they ended.
func (l *Log) AbortedTransactions(from, upperBound Offset) (all []AbortedTransaction, err error) {
	if err := l.checkAbortsKnown(); err != nil {
		return nil, err
	}
	list := func(segs []*Segment) (err error) {
		all, err = l.abortedTransactions(segs, from, upperBound)
		return err
	}
	if err = l.WithSegments(list); logfile.NeedsRebuild(err) && !errors.As(err, new(*RemoteError)) {
		if err = l.CheckTxnIndexes(); err == nil {
			err = l.WithSegments(list)
		}
	}
	return all, err
}

func (l *Log) abortedTransactions(segs []*Segment, from, upperBound Offset) (all []AbortedTransaction, err error) {
	if start, end := max(from, l.StartOffset()), min(upperBound, segs[0].base); start < end && l.Tiered() {
		var tier RemoteTier
		if tier, err = l.remote.tierFor(start); err == nil {
			all, err = tier.AbortedTransactions(start, end)
		}
	}
	if err != nil || !l.anyAborted.Load() || upperBound <= segs[0].base {
		return all, err
	}
	local, err := AbortedWithin(segs, from, upperBound)
	if err != nil {
		return nil, err
	}
	for _, t := range local {
		all = append(all, AbortedTransaction{t.ProducerID, t.FirstOffset})
	}
	return all, nil
}

// AbortedIn lists the aborted transactions that overlap the result of a read at offset.
func (l *Log) AbortedIn(d *Data, offset Offset) ([]AbortedTransaction, error) {
	if d.Remote() {
		return d.FromRemote.Aborted(offset, d.UpperBound), nil
	}
	return l.AbortedTransactions(offset, d.UpperBound)
}
