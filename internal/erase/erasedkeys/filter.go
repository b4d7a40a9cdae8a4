package erasedkeys

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// decompressMax bounds the decompressed size of a message of format 0 or 1. Batches are streamed.
const decompressMax = 256 << 20

// A Filter finds and removes the records that a Set erases from one partition. It is not safe for concurrent use.
type Filter struct {
	// Found, if not nil, is called by Count and CountFile for each erased record. keySchema is its record.KeySchemaHeader, or nil.
	Found func(_ Digest, _ Offset, keySchema []byte)
	// Seen, if not nil, is called by Count for each record in a covered batch. Of a long key it gets only the start.
	Seen func(key, keySchema []byte)
	// Pace, if not nil, is called with the size of each batch that is read from a file. If it returns an error, the reading ends.
	Pace func(bytes int) error
	// Fault is the error of the first batch whose records could not be decoded or rewritten. keeps I5
	Fault error
	// Next is the offset after the last batch that CountFile has read.
	Next Offset

	set       *Set
	partition int32
	scanner   record.Scanner
	reader    record.Reader
	longKey   []hash.Hash // of the scanner's last long key, with each salt
}

// Filter returns a Filter for a partition.
func (s *Set) Filter(partition int32) *Filter {
	f := &Filter{set: s, partition: partition}
	f.scanner.LongKey = f.hashLongKey
	return f
}

// hashLongKey is DigestOf for a key that is streamed.
func (f *Filter) hashLongKey() io.Writer {
	f.longKey = nil
	var all []io.Writer
	for _, salt := range f.set.index().salts {
		h := sha256.New()
		h.Write([]byte(salt))
		f.longKey = append(f.longKey, h)
		all = append(all, h)
	}
	return io.MultiWriter(all...)
}

func positionOf(e record.Entry) Position { return Position{e.LeaderEpoch(), e.BaseOffset()} }

// pastEnd reports whether a batch lies beyond the end positions of all requests. Then so do all later batches.
func (f *Filter) pastEnd(e record.Entry) bool { return !f.set.Covers(f.partition, positionOf(e)) }

// erases reports whether a request erases the current key from the batch at a position, and if so returns the key's digest.
func (f *Filter) erases(x *index, at Position, key []byte) (d Digest, _ bool) {
	if key == nil {
		return d, false
	}
	for i, salt := range x.salts {
		if f.scanner.KeyIsCut() {
			d = Digest(f.longKey[i].Sum(nil)[:DigestSize])
		} else {
			d = DigestOf(salt, key)
		}
		for _, r := range x.keys[d] {
			if r.covers(f.partition, at) {
				return d, true
			}
		}
	}
	return d, false
}

func (f *Filter) recordFault(e record.Entry, err error) {
	if err != nil && f.Fault == nil {
		f.Fault = fmt.Errorf("the batch that ends at offset %d cannot be read or rewritten: %w", e.LastOffset(), err)
	}
}

// Count returns how many records of a batch are erased. The caller must have checked the batch's CRC.
func (f *Filter) Count(e record.Entry) (n int) {
	if f.pastEnd(e) || (e.Magic() == 2 && e.Batch().IsControl()) {
		return 0
	}
	x, at := f.set.index(), positionOf(e)
	countRecord := func(key []byte, offset Offset) {
		if f.Seen != nil {
			f.Seen(key, f.keySchema(e))
		}
		d, erased := f.erases(x, at, key)
		if !erased {
			return
		}
		n++
		if f.Found != nil {
			f.Found(d, offset, f.keySchema(e))
		}
	}
	if e.Magic() < 2 {
		err := f.reader.ResetEntry(e, decompressMax)
		for err == nil && f.reader.Next() {
			countRecord(f.reader.Record().Key, f.reader.Record().Offset)
		}
		f.recordFault(e, cmp.Or(err, f.reader.Err()))
		return n
	}
	defer f.scanner.Close()
	err := f.scanner.Reset(e.Batch(), record.DefaultDecompressMax)
	for err == nil && f.scanner.Next() {
		countRecord(f.scanner.Key(), f.scanner.Offset())
	}
	f.recordFault(e, f.scanner.Err())
	return n
}

// keySchema returns the record.KeySchemaHeader of the current record of a batch, or nil.
func (f *Filter) keySchema(e record.Entry) []byte {
	if e.Magic() < 2 { // which has no headers
		return nil
	}
	return f.scanner.Header(record.KeySchemaHeader)
}

// removeErased returns a copy of a batch without its erased records, or nil if the batch stays as it is. keeps I3, I4
func (f *Filter) removeErased(e record.Entry) (rebuilt []byte, removed int) {
	removed = f.Count(e)
	if removed == 0 {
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
		if err = f.scanner.Reset(e.Batch(), record.DefaultDecompressMax); err == nil {
			rebuilt, err = f.scanner.Rewrite(nil, false, 0, func(s *record.Scanner) bool { return keeps(s.Key()) })
		}
		// With retention.exact, the old header may hold the time of the append instead of the records' largest timestamp.
		// The new header must not get a later timestamp than the old one, or none.
		if b := record.Batch(rebuilt); err == nil && (b.MaxTimestamp() > e.MaxTimestamp() || b.MaxTimestamp() < 0) {
			b.SetMaxTimestamp(e.MaxTimestamp(), e.IsLogAppendTime())
		}
	}
	if err != nil {
		f.recordFault(e, err)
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
	b.BaseOffset = e.LastOffset()
	b.LeaderEpoch = -1
	b.Codec = e.Codec()
	if e.IsLogAppendTime() {
		b.Attributes = record.AttrLogAppendTime
	}
	var kept []record.Record
	for f.reader.Next() {
		r := f.reader.Record()
		b.BaseOffset = min(b.BaseOffset, r.Offset)
		if keeps(r.Key) {
			kept = append(kept, *r)
		}
	}
	b.LastOffsetDelta = int32(e.LastOffset() - b.BaseOffset)
	slices.SortStableFunc(kept, func(a, b record.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	empty := len(kept) == 0
	if empty {
		// The builder needs one record to fill in the header. AppendEmpty removes that record below.
		kept = []record.Record{{Offset: b.BaseOffset, Timestamp: e.MaxTimestamp()}}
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
// Corrupt batches and a partial last batch are left in place, so that the reader still notices them.
func (f *Filter) Batches(batches []byte) (_ []byte, changed bool) {
	var out []byte
	pos, copied := 0, 0
	for {
		e, err := record.FirstEntry(batches[pos:])
		if err != nil || f.pastEnd(e) {
			break
		}
		if e.Check() == nil {
			if rebuilt, _ := f.removeErased(e); rebuilt != nil {
				if len(e) == len(batches) { // a huge batch comes alone, and is not copied again
					return rebuilt, true
				}
				out = append(out, batches[copied:pos]...)
				out = append(out, rebuilt...)
				copied = pos + len(e)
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

// walk calls each for every batch of a file, until each returns false or an error. A corrupt batch ends the walk with a CorruptError.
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
		n += int64(f.Count(e))
		f.Next = e.LastOffset() + 1
		return !f.pastEnd(e), nil
	})
	return n, err
}

// CountBatches is CountFile for batches in memory, which it does not copy. Found gets the result.
func (f *Filter) CountBatches(batches []byte) error {
	for pos := 0; pos < len(batches); {
		e, err := record.FirstEntry(batches[pos:])
		if err == nil {
			err = e.Check()
		}
		if err != nil {
			return &batchfile.CorruptError{Pos: int64(pos), Err: err}
		}
		f.Count(e)
		f.Next = e.LastOffset() + 1
		pos += len(e)
	}
	if f.Pace == nil {
		return nil
	}
	return f.Pace(len(batches))
}

// CopyFile passes each batch of a segment to write, without its erased records. It returns the number of records that it removed.
func (f *Filter) CopyFile(file io.ReaderAt, size int64, write func(batch []byte) error) (n int64, _ error) {
	err := f.walk(file, size, func(e record.Entry) (bool, error) {
		if rebuilt, removed := f.removeErased(e); rebuilt != nil {
			e = rebuilt
			n += int64(removed)
		}
		return true, write(e)
	})
	return n, err
}
