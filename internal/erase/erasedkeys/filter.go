package erasedkeys

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// decompressMax bounds the decompressed size of one batch, as in compaction.
const decompressMax = 256 << 20

// A Filter finds and removes the records that a Set erases from one partition. It is not safe for concurrent use.
type Filter struct {
	// Found, if not nil, is called by Count and CountFile for each erased record.
	Found func(Digest, Offset)
	// Pace, if not nil, is called with the bytes of each batch of a file. Its error ends the scan.
	Pace func(bytes int) error
	// Fault is about the first batch whose records could not be decoded or rewritten. keeps I5
	Fault error
	// Next is the offset after the last batch that CountFile has read.
	Next Offset

	set       *Set
	partition int32
	scanner   record.Scanner
	reader    record.Reader
}

// Filter returns a Filter for a partition.
func (s *Set) Filter(partition int32) *Filter { return &Filter{set: s, partition: partition} }

func positionOf(e record.Entry) Position { return Position{e.LeaderEpoch(), e.BaseOffset()} }

// past reports whether neither this batch nor a later one is covered.
func (f *Filter) past(e record.Entry) bool { return !f.set.Covers(f.partition, positionOf(e)) }

func (f *Filter) erases(x *index, at Position, key []byte) (d Digest, _ bool) {
	if key == nil {
		return d, false
	}
	for _, salt := range x.salts {
		d = DigestOf(salt, key)
		for _, r := range x.keys[d] {
			if r.covers(f.partition, at) {
				return d, true
			}
		}
	}
	return d, false
}

func (f *Filter) note(e record.Entry, err error) {
	if err != nil && f.Fault == nil {
		f.Fault = fmt.Errorf("the batch that ends at offset %d cannot be read or rewritten: %w", e.LastOffset(), err)
	}
}

// Count returns how many records of a batch are erased. The caller has checked its CRC.
func (f *Filter) Count(e record.Entry) (n int) {
	if f.past(e) || e.Magic() == 2 && e.Batch().IsControl() {
		return 0
	}
	x, at := f.set.index(), positionOf(e)
	look := func(key []byte, offset Offset) {
		if d, erased := f.erases(x, at, key); erased {
			if n++; f.Found != nil {
				f.Found(d, offset)
			}
		}
	}
	if e.Magic() < 2 {
		err := f.reader.ResetEntry(e, decompressMax)
		for err == nil && f.reader.Next() {
			look(f.reader.Record().Key, f.reader.Record().Offset)
		}
		f.note(e, cmp.Or(err, f.reader.Err()))
		return n
	}
	defer f.scanner.Close()
	err := f.scanner.Reset(e.Batch(), decompressMax)
	for err == nil && f.scanner.Next() {
		look(f.scanner.Key(), f.scanner.Offset())
	}
	f.note(e, f.scanner.Err())
	return n
}

// without returns a batch without its erased records, or nil if it stays as it is. keeps I3, I4
func (f *Filter) without(e record.Entry) (rebuilt []byte, removed int) {
	if removed = f.Count(e); removed == 0 {
		return nil, 0
	}
	x, at := f.set.index(), positionOf(e)
	keeps := func(key []byte) bool {
		_, erased := f.erases(x, at, key)
		return !erased
	}
	var err error
	switch {
	case e.Magic() < 2:
		rebuilt, err = f.rebuildLegacy(e, keeps)
	case removed == int(e.Batch().Count()):
		rebuilt = record.AppendEmpty(nil, e.Batch())
	default:
		defer f.scanner.Close()
		if err = f.scanner.Reset(e.Batch(), decompressMax); err == nil {
			rebuilt, err = f.scanner.Rewrite(nil, false, 0, func(s *record.Scanner) bool { return keeps(s.Key()) })
		}
		// Under retention.exact a header may hold the time of the append instead of that of its records.
		if b := record.Batch(rebuilt); err == nil && (b.MaxTimestamp() > e.MaxTimestamp() || b.MaxTimestamp() < 0) {
			b.SetMaxTimestamp(e.MaxTimestamp(), e.IsLogAppendTime())
		}
	}
	if f.note(e, err); err != nil {
		return nil, 0
	}
	return rebuilt, removed
}

// rebuildLegacy turns a message of format 0 or 1 into a batch of format 2 with the same range of offsets, as compaction does.
func (f *Filter) rebuildLegacy(e record.Entry, keeps func(key []byte) bool) ([]byte, error) {
	if err := f.reader.ResetEntry(e, decompressMax); err != nil {
		return nil, err
	}
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch, b.Codec = e.LastOffset(), -1, e.Codec()
	if e.IsLogAppendTime() {
		b.Attributes = record.AttrLogAppendTime
	}
	var kept []record.Record
	for f.reader.Next() {
		r := f.reader.Record()
		if b.BaseOffset = min(b.BaseOffset, r.Offset); keeps(r.Key) {
			kept = append(kept, *r)
		}
	}
	b.LastOffsetDelta = int32(e.LastOffset() - b.BaseOffset)
	slices.SortStableFunc(kept, func(a, b record.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	empty := len(kept) == 0
	if empty {
		kept = []record.Record{{Offset: b.BaseOffset, Timestamp: e.MaxTimestamp()}} // it only gives the header its fields
	}
	for _, r := range kept {
		b.AddAt(int32(r.Offset-b.BaseOffset), r)
	}
	batch, err := b.Batch(nil)
	if err == nil && empty {
		batch = record.AppendEmpty(nil, batch)
	}
	return batch, cmp.Or(f.reader.Err(), err)
}

// Batches returns batches without their erased records, and whether there were any. It does not change its argument.
// Corrupt batches and a partial last one stay, so that their reader finds what it would have found.
func (f *Filter) Batches(batches []byte) (_ []byte, changed bool) {
	var out []byte
	pos, copied := 0, 0
	for {
		e, err := record.FirstEntry(batches[pos:])
		if err != nil || f.past(e) {
			break
		}
		if e.Check() == nil {
			if rebuilt, _ := f.without(e); rebuilt != nil {
				out, copied = append(append(out, batches[copied:pos]...), rebuilt...), pos+len(e)
			}
		}
		pos += len(e)
	}
	if copied == 0 {
		return batches, false
	}
	return append(out, batches[copied:]...), true
}

var errStop = errors.New("the walk was stopped")

// walk calls each with the valid batches of a file, until it returns false or an error.
func (f *Filter) walk(file io.ReaderAt, size int64, each func(record.Entry) (more bool, _ error)) error {
	var failed error
	pos, fault, err := batchfile.Walk(file, size, func(_ int64, e record.Entry) error {
		if err := e.Check(); err != nil {
			return err
		}
		more := true
		if f.Pace != nil {
			failed = f.Pace(len(e))
		}
		if failed == nil {
			more, failed = each(e)
		}
		if failed != nil || !more {
			return errStop
		}
		return nil
	})
	if fault != nil && fault != errStop {
		return &batchfile.CorruptError{Pos: pos, Err: fault}
	}
	return cmp.Or(failed, err)
}

// CountFile returns how many records of a segment are erased.
func (f *Filter) CountFile(file io.ReaderAt, size int64) (n int64, _ error) {
	err := f.walk(file, size, func(e record.Entry) (bool, error) {
		n, f.Next = n+int64(f.Count(e)), e.LastOffset()+1
		return !f.past(e), nil
	})
	return n, err
}

// CopyFile passes each batch of a segment to write, without its erased records. It returns their number.
func (f *Filter) CopyFile(file io.ReaderAt, size int64, write func(batch []byte) error) (n int64, _ error) {
	err := f.walk(file, size, func(e record.Entry) (bool, error) {
		if rebuilt, removed := f.without(e); rebuilt != nil {
			e, n = rebuilt, n+int64(removed)
		}
		return true, write(e)
	})
	return n, err
}
