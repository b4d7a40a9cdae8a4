package comparing

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// unmatchedMax bounds the entries that a comparison keeps, at about a hundred bytes each.
const unmatchedMax = 4 << 20

// A single is a record that only one of two logs has.
type single struct {
	offset int64
	inCopy bool
}

func (s single) String() string {
	if s.inCopy {
		return fmt.Sprintf("the copy has a record at offset %d that the source has deleted, aborted or erased", s.offset)
	}
	return fmt.Sprintf("the copy lacks the record at offset %d", s.offset)
}

// unmatched holds the singles that compaction does not explain so far. It explains a tombstone, an aborted record, and a value whose key
// has a later committed record. It explains nothing in a transaction that never ends.
type unmatched struct {
	seed    maphash.Seed
	values  map[uint64][]single     // by the hash of their key
	open    map[int64][]keyedOffset // by producer: the records of its open transaction that concern values
	unended map[int64]single        // by producer: the first single of its open transaction
	// The copy's own tombstones in transactions: by producer while they are open, and by key once they are committed.
	openTombstones map[int64][]keyedOffset
	tombstones     map[uint64]int64
	entries        int
}

type keyedOffset struct {
	key    uint64
	offset int64
}

func newUnmatched() *unmatched {
	return &unmatched{
		seed: maphash.MakeSeed(), values: map[uint64][]single{}, open: map[int64][]keyedOffset{}, unended: map[int64]single{},
		openTombstones: map[int64][]keyedOffset{}, tombstones: map[uint64]int64{},
	}
}

func (u *unmatched) none() bool { return len(u.values)+len(u.unended) == 0 }

func (u *unmatched) first() (_ single, found bool) {
	all := slices.Concat(slices.Collect(maps.Values(u.values))...)
	all = slices.AppendSeq(all, maps.Values(u.unended))
	if len(all) == 0 {
		return single{}, false
	}
	return slices.MinFunc(all, func(a, b single) int { return cmp.Compare(a.offset, b.offset) }), true
}

// see is called for the records of both logs, in offset order.
func (u *unmatched) see(c *Cursor) error {
	r := keyedOffset{maphash.Bytes(u.seed, c.Record.Key), c.Offset()}
	switch producer := c.transaction(); {
	case u.entries > unmatchedMax:
		return fmt.Errorf("%s cannot be compared until both logs are compacted: more than %d records are in only one", c.Log, unmatchedMax)
	case c.Control:
		kind, err := record.ParseControlKey(c.Record.Key)
		u.endTransaction(producer, err == nil && kind == record.ControlCommit)
	case c.Record.Key == nil || len(u.values[r.key]) == 0:
	case producer >= 0:
		u.addOpen(producer, r)
	default:
		u.remove(r.key, func(s single) bool { return s.offset < r.offset })
	}
	return nil
}

// add follows see for a single.
func (u *unmatched) add(c *Cursor, s single) {
	producer := c.transaction()
	if _, known := u.unended[producer]; producer >= 0 && !known {
		u.unended[producer] = s
	}
	key := maphash.Bytes(u.seed, c.Record.Key)
	if c.Record.Value == nil && s.inCopy && producer >= 0 {
		u.openTombstones[producer] = append(u.openTombstones[producer], keyedOffset{key, s.offset})
		u.entries++
	}
	if c.Record.Key == nil || c.Record.Value == nil {
		return
	}
	u.values[key] = append(u.values[key], s)
	u.entries++
	if producer >= 0 {
		u.addOpen(producer, keyedOffset{key, s.offset})
	}
}

func (u *unmatched) addOpen(producer int64, r keyedOffset) {
	u.open[producer] = append(u.open[producer], r)
	u.entries++
}

func (u *unmatched) endTransaction(producer int64, committed bool) {
	for _, r := range slices.Backward(u.open[producer]) {
		u.remove(r.key, func(s single) bool { return (committed && s.offset < r.offset) || (!committed && s.offset == r.offset) })
	}
	u.entries -= len(u.open[producer])
	delete(u.open, producer)
	delete(u.unended, producer)
	for _, r := range u.openTombstones[producer] {
		if committed {
			u.tombstones[r.key] = r.offset
		}
	}
	delete(u.openTombstones, producer)
}

func (u *unmatched) remove(key uint64, explained func(single) bool) {
	kept := slices.DeleteFunc(u.values[key], explained)
	u.entries -= len(u.values[key]) - len(kept)
	u.values[key] = kept
	if len(kept) == 0 {
		delete(u.values, key)
	}
}

// findAbortedTombstone reads the source again. If that has removed a tombstone and kept an earlier value of its key, the tombstone was
// aborted. The copy has then missed the marker, and taken the producer's next commit for it.
func (u *unmatched) findAbortedTombstone(ctx context.Context, source *Cursor) (difference string, err error) {
	for len(u.tombstones) > 0 {
		if err = source.Advance(ctx); source.Record == nil {
			break
		}
		offset := u.tombstones[maphash.Bytes(u.seed, source.Record.Key)]
		if !source.Control && source.Record.Value != nil && source.Offset() < offset {
			return single{offset: offset, inCopy: true}.String(), nil
		}
	}
	return "", err
}
