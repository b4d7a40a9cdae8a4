package index

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"os"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

func FuzzTxnIndex(f *testing.F) {
	f.Add(appendTxnEntry(nil, AbortedTxn{4000, 120, 131, 132}))
	f.Fuzz(func(t *testing.T, b []byte) {
		entries, err := parseTxnIndex(b, 0)
		if err != nil {
			return
		}
		var again []byte
		for _, e := range entries {
			again = appendTxnEntry(again, e)
		}
		if !bytes.Equal(again, b) {
			t.Errorf("read %x, write %x", b, again)
		}
	})
}

// Whatever an index file holds, loading it gives damage or entries that rise, and lookups agree with a plain search.
func FuzzIndex(f *testing.F) {
	f.Add(appendOffsetEntry(appendOffsetEntry(nil, 37, 4200), 81, 8391), false, int64(50))
	f.Add(appendTimeEntry(appendTimeEntry(nil, 1000, 37), 2500, 81), true, int64(2000))
	f.Fuzz(func(t *testing.T, b []byte, times bool, v int64) {
		mem := vfs.NewMem()
		at := logfile.NewDir(mem, "")
		size, limitA := OffsetEntrySize, int64(DeltaLimit)
		if times {
			size, limitA = TimeEntrySize, math.MaxInt64
		}
		file, err := mem.OpenFile("/x", os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt(b, 0); err != nil {
			t.Fatal(err)
		}
		x := newIndexFile(at, "x", size, 1<<20)
		if err := x.load(limitA, DeltaLimit); err != nil {
			if !logfile.NeedsRebuild(err) {
				t.Fatal(err)
			}
			return
		}
		want := 0
		for i := 0; i < len(b); i += size {
			if x.decode(b[i:]).key <= v {
				want++
			}
		}
		for range 2 {
			n, last, _, err := x.floor(byKey, v)
			if err != nil || n != want || n > 0 && last != x.decode(b[(n-1)*size:]) {
				t.Fatalf("floor of %d: %d, %v, %v; want %d", v, n, last, err, want)
			}
			if err := x.prepareAppend(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestIndexEntryBytes(t *testing.T) {
	offsets := appendOffsetEntry(appendOffsetEntry(nil, 37, 4200), 81, 8391)
	if got, want := hex.EncodeToString(offsets), "0000002500001068"+"00000051000020c7"; got != want {
		t.Errorf("offset entries = %s, want %s", got, want)
	}
	times := appendTimeEntry(appendTimeEntry(nil, 1767225601000, 37), 1767225602500, 81)
	if got, want := hex.EncodeToString(times), "0000019b76daabe800000025"+"0000019b76dab1c400000051"; got != want {
		t.Errorf("time entries = %s, want %s", got, want)
	}
	txn := appendTxnEntry(nil, AbortedTxn{4000, 120, 131, 132})
	if got, want := hex.EncodeToString(txn), "0000"+"0000000000000fa0"+"0000000000000078"+"0000000000000083"+"0000000000000084"; got != want {
		t.Errorf("txn entry = %s, want %s", got, want)
	}
}

// The fsync that a roll started can reach a segment after a truncation has made it the active one again.
func TestLateSyncLeavesTheFinishDue(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Set)
		want   TimeEntry
	}{
		"cut":              {func(*Set) {}, TimeEntry{100, 1}},
		"cut and appended": {func(x *Set) { x.Append(3, 200, TimeEntry{150, 3}) }, TimeEntry{150, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := logfile.NewDir(vfs.NewMem(), "")
			x, err := Create(dir, 0, 1200)
			if err != nil {
				t.Fatal(err)
			}
			x.Append(1, 100, TimeEntry{100, 1})
			x.Append(2, 200, TimeEntry{200, 2})
			err = errors.Join(x.Finish(false), x.TruncateTo(2))
			c.change(x)
			if err := errors.Join(err, x.Sync(), x.Finish(true)); err != nil {
				t.Fatal(err)
			}
			if x, err = Load(dir, 0, 300, 1200, 100); err != nil {
				t.Fatal(err)
			}
			if got, _ := x.LastTime(); got != c.want {
				t.Errorf("the stored time index ends with %v, want %v", got, c.want)
			}
		})
	}
}
