package index

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"sort"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A TxnList is the aborted transactions of a segment. It is immutable, and its zero value is empty.
// The first entries may be only in the .txnindex. Memory then has a summary of each block of them, by which a read finds the blocks
// that it needs and verifies them.
type TxnList struct {
	blocks []txnBlock
	tail   []AbortedTxn // the entries after the blocks
	count  int
	crc    uint32
}

type txnBlock struct {
	lowestFirst, highestLast, highestStable Offset
	entries                                 int32
	crc                                     uint32
}

// NewTxnList returns a list that has all its entries in memory.
func NewTxnList(entries []AbortedTxn) TxnList {
	return TxnList{tail: entries, count: len(entries), crc: crc32.ChecksumIEEE(EncodeTxns(entries))}
}

// Len is the number of entries.
func (t TxnList) Len() int { return t.count }

// CRC is that of the whole file.
func (t TxnList) CRC() uint32 { return t.crc }

// LastOffset is that of the last marker, or -1.
func (t TxnList) LastOffset() Offset {
	switch {
	case len(t.tail) > 0:
		return t.tail[len(t.tail)-1].LastOffset
	case len(t.blocks) > 0:
		return t.blocks[len(t.blocks)-1].highestLast
	}
	return -1
}

// With adds an entry. As with append, only the newest list may be extended.
func (t TxnList) With(a AbortedTxn) TxnList {
	return TxnList{t.blocks, append(t.tail, a), t.count + 1, crc32.Update(t.crc, crc32.IEEETable, EncodeTxns([]AbortedTxn{a}))}
}

// Unloaded leaves fewer than blockEntries entries in memory. The file must have all entries.
func (t TxnList) Unloaded(blockEntries int) TxnList {
	for ; len(t.tail) >= blockEntries; t.tail = t.tail[blockEntries:] {
		entries := t.tail[:blockEntries]
		b := txnBlock{lowestFirst: math.MaxInt64, entries: int32(blockEntries), crc: crc32.ChecksumIEEE(EncodeTxns(entries))}
		for _, a := range entries {
			b.lowestFirst = min(b.lowestFirst, a.FirstOffset)
			b.highestLast = max(b.highestLast, a.LastOffset)
			b.highestStable = max(b.highestStable, a.LastStableOffset)
		}
		t.blocks = append(t.blocks, b)
	}
	t.tail = append([]AbortedTxn(nil), t.tail...)
	return t
}

// Overlapping appends the entries that overlap [from, to). final means that no later segment has any.
// With an error that logfile.NeedsRebuild accepts, the result has the entries of the intact blocks.
func (t TxnList) Overlapping(all []AbortedTxn, dir *logfile.Dir, base, from, to Offset) (_ []AbortedTxn, final bool, damage error) {
	var pos int64
	for _, b := range t.blocks {
		switch {
		case b.highestLast < from:
		case b.lowestFirst >= to:
			final = b.highestStable >= to
		default:
			entries, err := b.read(dir, base, pos)
			if err != nil && !logfile.NeedsRebuild(err) {
				return nil, false, err
			}
			damage = cmp.Or(damage, err)
			all, final = appendOverlapping(all, entries, from, to)
		}
		if final {
			return all, true, damage
		}
		pos += int64(b.entries) * TxnEntrySize
	}
	all, final = appendOverlapping(all, t.tail, from, to)
	return all, final, damage
}

func appendOverlapping(all, entries []AbortedTxn, from, to Offset) (_ []AbortedTxn, final bool) {
	first := sort.Search(len(entries), func(i int) bool { return entries[i].LastOffset >= from })
	for _, a := range entries[first:] {
		if a.FirstOffset < to {
			all = append(all, a)
		}
		if a.LastStableOffset >= to {
			return all, true
		}
	}
	return all, false
}

func (b txnBlock) read(dir *logfile.Dir, base Offset, pos int64) ([]AbortedTxn, error) {
	name := logfile.Name(base, logfile.TxnIndexSuffix)
	f, err := dir.FS.OpenFile(dir.Path(name), os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	content := make([]byte, b.entries*TxnEntrySize)
	if err := errors.Join(logfile.ReadFull(f, content, pos), f.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if crc32.ChecksumIEEE(content) != b.crc {
		return nil, logfile.Malformed("%s has changed after byte %d", name, pos)
	}
	return parseTxnIndex(content, 0)
}
