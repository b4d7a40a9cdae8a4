package storage

import (
	"errors"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// abortedTransactions returns a log whose closed first segment has the offsets 0 to 23. Every third offset begins a transaction of two
// records, which the next marker aborts. Every second batch has an index entry, and the transaction at an offset has that time.
func abortedTransactions(t *testing.T) (*Log, LogOptions) {
	o := testOptions(newMem(t), testConfig())
	o.Config.IndexInterval = 100
	l := must.Get(OpenLog(o))
	for producer := range int64(8) {
		must.Succeed(t, errOf(l.Append(batch(2, 3*producer, by(producer, 0, 0), transactional), AppendOptions{})))
		marker := record.AppendEndTxnMarker(nil, producer, 0, false, 1, 3*producer)
		must.Succeed(t, errOf(l.Append(marker, AppendOptions{Origin: FromCoordinator})))
	}
	must.Succeed(t, errors.Join(l.Roll(), l.Close()))
	o.Clean = true
	l = must.Get(OpenLog(o))
	t.Cleanup(l.Abandon)
	must.Succeed(t, errOf(l.list()[0].indexes()))
	return l, o
}

// keeps I4
func TestAnOffsetIndexThatChangesInUseHidesNoAbortedTransaction(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"emptied": func([]byte) []byte { return nil },
		"lower offsets": func(b []byte) []byte {
			for at := index.OffsetEntrySize + 3; at < len(b); at += index.OffsetEntrySize {
				b[at] -= 2
			}
			return b
		},
	} {
		for maxBytes := int64(1); maxBytes < 600; maxBytes++ {
			l, o := abortedTransactions(t)
			editFile(t, o.FS, o.Dir+"/"+logfile.Name(0, logfile.IndexSuffix), change)
			d, err := l.Read(0, ReadOptions{MaxBytes: maxBytes, Limit: 24, MinOneBatch: true})
			if err != nil {
				t.Fatalf("%s: a read of %d bytes: %v", name, maxBytes, err)
			}
			data := make([]byte, d.Size)
			must.Succeed(t, logfile.ReadFull(d.Regions[0].File, data, d.Regions[0].Pos))
			for b, err := record.FirstBatch(data); err == nil; b, err = record.FirstBatch(data) {
				if b.LastOffset() >= d.UpperBound {
					t.Fatalf("%s: a read of %d bytes has offset %d, and the bound %d", name, maxBytes, b.LastOffset(), d.UpperBound)
				}
				data = data[len(b):]
			}
			d.Release()
		}
	}
}

// keeps I4
func TestABitThatFlipsInAnOffsetIndexInUseHidesNoBatch(t *testing.T) {
	_, intact := abortedTransactions(t)
	name := intact.Dir + "/" + logfile.Name(0, logfile.IndexSuffix)
	for bit := range 8 * len(must.Get(vfs.ReadFile(intact.FS, name))) {
		l, o := abortedTransactions(t)
		editFile(t, o.FS, name, func(b []byte) []byte { b[bit/8] ^= 1 << (bit % 8); return b })
		for offset := Offset(23); offset >= 0; offset-- {
			d, err := l.Read(offset, ReadOptions{MaxBytes: 1, Limit: 24, MinOneBatch: true})
			if err != nil || d.Size == 0 || d.First > offset || d.First < offset-1 {
				t.Fatalf("bit %d: a read at %d returns %d bytes from %d on: %v", bit, offset, d.Size, d.First, err)
			}
			d.Release()
		}
	}
}

// keeps I4
func TestALookupByTimeSurvivesATimeIndexThatIsEmptiedInUse(t *testing.T) {
	l, o := abortedTransactions(t)
	editFile(t, o.FS, o.Dir+"/"+logfile.Name(0, logfile.TimeIndexSuffix), func([]byte) []byte { return nil })
	if found, err := l.OffsetForTime(12); err != nil || found.Offset != 12 {
		t.Errorf("found offset %d, want 12: %v", found.Offset, err)
	}
}
