package storage

import (
	"errors"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A CleanedSegment is a segment that compaction or a repair is writing. The suffix of its files shows its state:
//
//	.cleaned  incomplete; OpenLog removes it
//	.swap     complete and durable; OpenLog puts it in the place of its inputs
//	none      one of the log's segments
type CleanedSegment struct {
	l       *Log
	s       *Segment
	f       *vfs.BackgroundFile
	builder *index.Builder
	txns    []index.AbortedTxn
	size    int64 // bytes appended
	flushed int64 // bytes written to the file
	buf     []byte
	next    Offset // after the last batch; the base while there is none
	// published means that the segment is in the log, so Discard does nothing.
	published bool
}

// newCleanedSegment creates the .cleaned files of a segment. buf is its write buffer.
func newCleanedSegment(l *Log, base Offset, cfg *Config, buf []byte) (_ *CleanedSegment, err error) {
	s := newSegment(&l.shared, base, 0)
	o := &CleanedSegment{l: l, s: s, builder: newIndexBuilder(s, cfg), buf: buf[:0], next: base}
	defer func() {
		if err != nil {
			o.Discard()
		}
	}()
	if err := l.dir.Remove(s.name(logfile.TxnIndexSuffix) + logfile.CleanedSuffix); err != nil {
		return nil, err
	}
	f, err := l.dir.Create(s.FileName() + logfile.CleanedSuffix)
	if err != nil {
		return nil, err
	}
	o.f = vfs.InBackground(f)
	if err := o.builder.Stage(logfile.CleanedSuffix); err != nil {
		return nil, err
	}
	return o, nil
}

// Fits reports whether a batch of n bytes that ends at offset last can be appended. Its position and offset must fit
// the index.
func (o *CleanedSegment) Fits(n int, last Offset) bool {
	return (o.size+int64(n) <= segmentBytesLimit || o.size == 0) && last-o.s.base < index.DeltaLimit
}

// Append appends one batch.
func (o *CleanedSegment) Append(b []byte) error {
	e := record.Entry(b)
	o.builder.Add(o.size, int64(len(b)), e.LastOffset(), e.MaxTimestamp())
	o.size += int64(len(b))
	o.next = e.LastOffset() + 1
	if isEmptyBatch(e) {
		o.s.emptyBelow.Store(o.size)
	}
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

// Flush writes the buffered batches to the file.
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
	return err
}

// Seal completes and fsyncs the files, but not their directory. If concurrent is set, the fsyncs run at the same time.
// modified becomes the .log file's modification time, and should be that of the last input segment.
func (o *CleanedSegment) Seal(modified int64, concurrent bool) error {
	if err := o.Flush(); err != nil {
		return err
	}
	x, largest := o.builder.Finish()
	o.s.setLargest(largest)
	steps := append(o.builder.SyncSteps(), o.f.Sync)
	if len(o.txns) > 0 {
		steps = append(steps, o.writeTxnIndex)
	}
	if err := runSteps(steps, concurrent); err != nil {
		return err
	}
	s := o.s
	s.size.Store(o.size)
	s.idx.Store(x)
	s.setAborted(o.txns)
	s.mu.Lock()
	s.modified = modified
	s.mu.Unlock()
	s.file.Adopt(o.f.File)
	return o.l.dir.FS.Chtimes(o.l.dir.Path(s.FileName()+logfile.CleanedSuffix), time.UnixMilli(modified))
}

// runSteps runs the steps in order up to the first error, or all of them concurrently.
func runSteps(steps []func() error, concurrent bool) error {
	if !concurrent {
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
	return o.l.dir.Write(o.s.name(logfile.TxnIndexSuffix)+logfile.CleanedSuffix, index.EncodeTxns(o.txns), true)
}

// suffixes lists the suffixes of the segment's files.
func (o *CleanedSegment) suffixes() []string {
	if len(o.txns) > 0 {
		return logfile.SegmentSuffixes[:]
	}
	return logfile.SegmentSuffixes[:3]
}

// rename changes the files' state suffix. The .log file goes first, because indexes alone are not a segment.
func (o *CleanedSegment) rename(from, to string) error {
	dir := o.l.dir
	for _, suffix := range o.suffixes() {
		name := dir.Path(o.s.name(suffix))
		if err := dir.FS.Rename(name+from, name+to); err != nil {
			return err
		}
	}
	return nil
}

// Discard removes the files, unless the segment is in the log. If the log has failed, they are left for OpenLog, which
// decides whether they replace other segments.
func (o *CleanedSegment) Discard() {
	if o.published {
		return
	}
	if o.f != nil {
		_ = o.f.Close()
	}
	o.builder.Close()
	if o.l.Err() != nil {
		return
	}
	for _, suffix := range logfile.SegmentSuffixes {
		// A .cleaned file that stayed would make the next OpenLog discard the .swap files of a later compaction.
		if err := o.l.dir.Remove(o.s.name(suffix) + logfile.CleanedSuffix); err != nil {
			o.l.Fail(err)
		}
	}
}

// removeSwapFiles durably removes the outputs' .swap files. Call it before discarding any output: without its .cleaned
// neighbours, a .swap file would replace segments after a crash.
func removeSwapFiles(dir *logfile.Dir, outputs []*CleanedSegment) error {
	for _, o := range outputs {
		for _, suffix := range logfile.SegmentSuffixes {
			if err := dir.Remove(o.s.name(suffix) + logfile.SwapSuffix); err != nil {
				return err
			}
		}
	}
	return dir.Sync()
}

// Size is the bytes appended so far.
func (o *CleanedSegment) Size() int64 { return o.size }

// EndOffset is the offset after the last batch, or the base offset if there is none.
func (o *CleanedSegment) EndOffset() Offset { return o.next }

// AppendAborted adds an entry to the transaction index.
func (o *CleanedSegment) AppendAborted(a index.AbortedTxn) { o.txns = append(o.txns, a) }
