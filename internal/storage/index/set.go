package index

import (
	"errors"
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	// DeltaLimit is the first distance from a segment's base offset that an index cannot store.
	DeltaLimit = math.MaxInt32 + 1
	// emptyIndexBytes is how far a segment may exceed the index interval before an empty offset index is suspect.
	emptyIndexBytes = 64 << 10
)

// A Set is the offset index and the time index of one segment. One goroutine changes it; any number look up.
type Set struct {
	base           Offset
	offsets, times *indexFile
}

func newSet(dir *logfile.Dir, base Offset, bytesMax int32) *Set {
	return &Set{base,
		newIndexFile(dir, logfile.Name(base, logfile.IndexSuffix), OffsetEntrySize, bytesMax),
		newIndexFile(dir, logfile.Name(base, logfile.TimeIndexSuffix), TimeEntrySize, bytesMax),
	}
}

// Create creates the indexes of a new active segment. bytesMax is segment.index.bytes.
func Create(dir *logfile.Dir, base Offset, bytesMax int32) (*Set, error) {
	x := newSet(dir, base, bytesMax)
	return x, x.each((*indexFile).create)
}

// each runs do on both files, up to the first error.
func (x *Set) each(do func(*indexFile) error) error {
	if err := do(x.offsets); err != nil {
		return err
	}
	return do(x.times)
}

// Load reads and checks the indexes of a segment of logBytes. If logfile.NeedsRebuild holds for the error, use a Builder.
func Load(dir *logfile.Dir, base Offset, logBytes int64, bytesMax, interval int32) (*Set, error) {
	x := newSet(dir, base, bytesMax)
	if err := x.offsets.load(DeltaLimit, logBytes); err != nil {
		return nil, fmt.Errorf("%s: %w", x.offsets.name, err)
	}
	if err := x.times.load(math.MaxInt64, DeltaLimit); err != nil {
		return nil, fmt.Errorf("%s: %w", x.times.name, err)
	}
	switch {
	case x.times.blank() && logBytes > 0:
		return nil, newEmptyError(x.times, logBytes)
	case x.times.count() > 0 && logBytes == 0: // emptying an index is not fsynced
		return nil, logfile.Malformed("%s has entries for an empty log", x.times.name)
	case x.offsets.count() == 0 && logBytes > emptyIndexBytes+int64(interval):
		return nil, newEmptyError(x.offsets, logBytes)
	}
	return x, nil
}

// blank reports whether an index has no entry, or ends with one of zeros. A power cut can leave either, and retention would take
// the zeros for a record of 1970.
func (x *indexFile) blank() bool {
	last, ok := x.lastEntry()
	return !ok || (last.key == 0 && last.value == 0)
}

// An emptyError rejects an index only because it is blank, which may be correct.
type emptyError struct {
	error
	file    string
	entries int
}

func (e *emptyError) Unwrap() error { return e.error }

func newEmptyError(x *indexFile, logBytes int64) error {
	return &emptyError{logfile.Malformed("%s has no entry for a log of %d bytes", x.name, logBytes), x.name, x.count()}
}

// ConfirmEmpty reports whether Load failed with loadErr only for an empty index that is empty in the rebuilt x too.
// The files are then correct, and Finish leaves them alone.
func (x *Set) ConfirmEmpty(loadErr error) bool {
	var empty *emptyError
	isEmpty := func(f *indexFile) bool { return f.name == empty.file && f.blank() && f.count() == empty.entries }
	if errors.As(loadErr, &empty) && (isEmpty(x.times) || isEmpty(x.offsets)) {
		x.offsets.dirty, x.times.dirty = false, false
		return true
	}
	return false
}

// Append indexes the batch at pos that ends at last. largest is the segment's largest timestamp so far.
func (x *Set) Append(last Offset, pos int64, largest TimeEntry) {
	var buf [entrySizeMax]byte
	x.offsets.add(appendOffsetEntry(buf[:0], int32(last-x.base), int32(pos)))
	x.AppendTime(largest)
}

// AppendTime adds a time index entry if its timestamp is larger than the last one.
func (x *Set) AppendTime(e TimeEntry) {
	if last, _ := x.LastTime(); e.Timestamp > last.Timestamp {
		var buf [entrySizeMax]byte
		x.times.add(appendTimeEntry(buf[:0], e.Timestamp, int32(e.Offset-x.base)))
	}
}

// OffsetsFull reports whether the offset index has reached segment.index.bytes.
func (x *Set) OffsetsFull() bool { return x.offsets.full(0) }

// TimesFull reports whether the time index has space only for the entry that a roll adds.
func (x *Set) TimesFull() bool { return x.times.full(1) }

func (x *Set) offsetEntry(e entry) OffsetEntry {
	return OffsetEntry{x.base + Offset(e.key), int32(e.value)}
}
func (x *Set) timeEntry(e entry) TimeEntry { return TimeEntry{e.key, x.base + Offset(e.value)} }

// LastOffset returns the last offset index entry, or the start of the segment and false.
func (x *Set) LastOffset() (OffsetEntry, bool) {
	if e, ok := x.offsets.lastEntry(); ok {
		return x.offsetEntry(e), true
	}
	return OffsetEntry{x.base, 0}, false
}

// LastTime returns the last time index entry, or timestamp -1 at the base offset and false.
func (x *Set) LastTime() (TimeEntry, bool) {
	if e, ok := x.times.lastEntry(); ok {
		return x.timeEntry(e), true
	}
	return TimeEntry{-1, x.base}, false
}

// Lookup returns the last entry at or below offset, or the start of the segment and false.
func (x *Set) Lookup(offset Offset) (OffsetEntry, bool, error) {
	n, e, _, err := x.offsets.floor(byKey, int64(offset-x.base))
	return x.offsetEntry(e), n > 0, err
}

// LookupTime returns the offset of the last entry at or before ms, or the base offset.
func (x *Set) LookupTime(ms int64) (Offset, error) {
	_, e, _, err := x.times.floor(byKey, ms)
	return x.timeEntry(e).Offset, err
}

// UpperBound returns the offset of the first entry at or beyond pos, at most limit.
func (x *Set) UpperBound(pos int64, limit Offset) (Offset, error) {
	x.offsets.mu.Lock()
	defer x.offsets.mu.Unlock()
	n, _, next, err := x.offsets.floorLocked(byValue, pos-1)
	if err != nil || n == x.offsets.count() {
		return limit, err
	}
	return min(limit, x.offsetEntry(next).Offset), nil
}

// Sizes returns the bytes that the entries of each index take.
func (x *Set) Sizes() (offsets, times int64) { return x.offsets.size(), x.times.size() }

// Activate prepares loaded indexes for appends.
func (x *Set) Activate() error { return x.each((*indexFile).prepareAppend) }

// TruncateTo removes the entries at and above offset, and prepares for appends.
func (x *Set) TruncateTo(offset Offset) error {
	delta := int64(offset - x.base)
	return errors.Join(x.Activate(), x.offsets.cutFrom(byKey, delta), x.times.cutFrom(byValue, delta))
}

// Reset empties the indexes and preallocates them for a new segment.index.bytes.
func (x *Set) Reset(bytesMax int32) error {
	return x.each(func(f *indexFile) error { return f.reset(bytesMax) })
}

// Finish writes all entries, trims the files and closes them; with sync, durably. Lookups still work.
func (x *Set) Finish(sync bool) error {
	return errors.Join(x.offsets.finish(sync), x.times.finish(sync))
}

// Sync makes finished files durable. A file that was deleted meanwhile is skipped.
func (x *Set) Sync() error {
	return x.each(func(f *indexFile) error {
		if err := f.sync(); !logfile.NeedsRebuild(err) {
			return err
		}
		return nil
	})
}

// Close closes the files without writing. Lookups reopen them by their final names.
func (x *Set) Close() {
	x.offsets.close()
	x.times.close()
}
