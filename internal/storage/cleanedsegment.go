package storage

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A CleanedSegment is a segment while compaction writes it: files whose names end in .cleaned, which whoever opens the log removes.
//
//	.cleaned   half-written              removed by the next Open
//	.swap      whole, durable            completed by the next Open: it takes the place of what it was made from
//	(final)    among the log's segments
type CleanedSegment struct {
	l       *Log
	s       *Segment
	f       vfs.File
	builder *index.Builder
	txns    []index.AbortedTxn
	size    int64 // bytes handed to write
	flushed int64 // bytes of them in the file
	begun   int64 // bytes of those that are on their way to the disk
	writes  sync.WaitGroup
	writing atomic.Bool // one of them goes on
	buf     []byte
	next    Offset // after the last batch; the base while there is none
	// published: it is among the log's segments, and remove has nothing to do.
	published bool
}

// newCleanOutput makes the .cleaned files of a segment based at base. buf lends its room for batches that wait to be written.
func newCleanOutput(l *Log, base Offset, cfg *Config, buf []byte) (_ *CleanedSegment, err error) {
	s := newSegment(&l.shared, base, 0)
	o := &CleanedSegment{l: l, s: s, builder: newIndexBuilder(s, cfg), buf: buf[:0], next: base}
	defer func() {
		if err != nil {
			o.Discard()
		}
	}()
	if err := l.at.Remove(s.name(logfile.TxnIndexSuffix) + logfile.CleanedSuffix); err != nil {
		return nil, err
	}
	if o.f, err = l.at.FS.OpenFile(l.at.Path(s.name(logfile.LogSuffix)+logfile.CleanedSuffix), logfile.CreateFlags|os.O_TRUNC, 0o644); err != nil {
		return nil, err
	}
	if err := o.builder.Stage(logfile.CleanedSuffix); err != nil {
		return nil, err
	}
	return o, nil
}

// Fits tells whether an entry of n bytes that ends at last can be in this segment: positions and offsets must fit an index.
func (o *CleanedSegment) Fits(n int, last Offset) bool {
	return (o.size+int64(n) <= segmentBytesLimit || o.size == 0) && last-o.s.base < index.DeltaLimit
}

// Append appends an entry of the log.
func (o *CleanedSegment) Append(b []byte) error {
	e := record.Entry(b)
	o.builder.Add(o.size, int64(len(b)), e.LastOffset(), e.MaxTimestamp())
	o.size += int64(len(b))
	o.next = e.LastOffset() + 1
	if len(o.buf)+len(b) > cap(o.buf) {
		if err := o.Flush(); err != nil {
			return err
		}
		if len(b) > cap(o.buf) {
			return o.write(b)
		}
	}
	o.buf = append(o.buf, b...)
	return nil
}

func (o *CleanedSegment) Flush() error {
	b := o.buf
	o.buf = o.buf[:0]
	if len(b) == 0 {
		return nil
	}
	return o.write(b)
}

func (o *CleanedSegment) write(b []byte) error {
	wrote, err := o.f.WriteAt(b, o.flushed)
	o.flushed += int64(wrote)
	if o.flushed-o.begun >= writebackBytes && o.writing.CompareAndSwap(false, true) {
		pos, n := o.begun, o.flushed-o.begun
		o.begun = o.flushed
		o.writes.Go(func() {
			vfs.StartWriteback(o.f, pos, n)
			o.writing.Store(false)
		})
	}
	return err
}

// writebackBytes are written before the disk is set to work on them, so that the fsync of a large segment is not all that is waited for
// in the end.
const writebackBytes = 2 << 20

// Seal makes the files whole and durable, names apart; beside: by fsyncs side by side. They get the time of the last segment that they
// were made from.
func (o *CleanedSegment) Seal(modified int64, beside bool) error {
	if err := o.Flush(); err != nil {
		return err
	}
	o.writes.Wait()
	x, largest := o.builder.Finish()
	o.s.setLargest(largest)
	steps := append(o.builder.SyncSteps(), o.f.Sync)
	if len(o.txns) > 0 {
		steps = append(steps, o.writeTxnIndex)
	}
	if err := doAll(steps, beside); err != nil {
		return err
	}
	s := o.s
	s.size.Store(o.size)
	s.idx.Store(x)
	s.setAborted(o.txns)
	s.mu.Lock()
	s.modified = modified
	s.mu.Unlock()
	s.desc.Adopt(o.f)
	return o.l.at.FS.Chtimes(o.l.at.Path(s.name(logfile.LogSuffix)+logfile.CleanedSuffix), time.UnixMilli(modified))
}

// doAll takes steps one after another up to the first that fails, or all of them side by side.
func doAll(steps []func() error, beside bool) error {
	if !beside {
		for _, do := range steps {
			if err := do(); err != nil {
				return err
			}
		}
		return nil
	}
	errs := make([]error, len(steps))
	var wait sync.WaitGroup
	for i, do := range steps {
		wait.Go(func() { errs[i] = do() })
	}
	wait.Wait()
	return errors.Join(errs...)
}

func (o *CleanedSegment) writeTxnIndex() error {
	f, err := o.l.at.FS.OpenFile(o.l.at.Path(o.s.name(logfile.TxnIndexSuffix)+logfile.CleanedSuffix), logfile.CreateFlags|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	b := index.EncodeTxns(o.txns)
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// suffixes are those of the files that it has.
func (o *CleanedSegment) suffixes() []string {
	if len(o.txns) > 0 {
		return logfile.SegmentSuffixes[:]
	}
	return logfile.SegmentSuffixes[:3]
}

// rename gives the files other names, that of the .log first: the indexes alone are no segment.
func (o *CleanedSegment) rename(from, to string) error {
	at := o.l.at
	for _, suffix := range o.suffixes() {
		name := at.Path(o.s.name(suffix))
		if err := at.FS.Rename(name+from, name+to); err != nil {
			return err
		}
	}
	return nil
}

// Discard takes the files away, if they are not the log's yet. Those of a log that failed are left for Open, which knows whether they
// are to take the place of others.
func (o *CleanedSegment) Discard() {
	if o.published {
		return
	}
	o.writes.Wait()
	if o.f != nil {
		_ = o.f.Close()
	}
	o.builder.Close()
	if o.l.Err() != nil {
		return
	}
	for _, suffix := range logfile.SegmentSuffixes {
		// A .cleaned file that stayed would make the next Open discard the .swap files of a later compaction.
		if err := o.l.at.Remove(o.s.name(suffix) + logfile.CleanedSuffix); err != nil {
			o.l.Fail(err)
		}
	}
}

// unswap takes away what of outputs has become .swap, durably: one that a crash left behind its .cleaned neighbours would take the place of
// segments. To be called before any of them is removed.
func unswap(at *logfile.Dir, outputs []*CleanedSegment) error {
	for _, o := range outputs {
		for _, suffix := range logfile.SegmentSuffixes {
			if err := at.Remove(o.s.name(suffix) + logfile.SwapSuffix); err != nil {
				return err
			}
		}
	}
	return at.Sync()
}

// Size is the bytes appended so far.
func (o *CleanedSegment) Size() int64 { return o.size }

// EndOffset is the offset after the last batch, or the base offset if there is none.
func (o *CleanedSegment) EndOffset() Offset { return o.next }

// AppendAborted adds an entry to the transaction index.
func (o *CleanedSegment) AppendAborted(a index.AbortedTxn) { o.txns = append(o.txns, a) }
