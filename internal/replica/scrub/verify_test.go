package scrub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// scrubbedLog returns a flushed log of a closed and an active segment, with aborted transactions in both.
func scrubbedLog(t *testing.T) (*storage.Log, *vfs.Mem, *storagetest.Model) {
	mem, m := storagetest.NewMem(t), new(storagetest.Model)
	l := storagetest.Open(t, mem, storagetest.Config())
	for _, segment := range []string{"paAbpDp", "aApp"} {
		storagetest.Must(t, l.Roll())
		for _, step := range []byte(segment) {
			storagetest.Must(t, m.Append(l, step))
		}
	}
	storagetest.Must(t, l.Flush())
	t.Cleanup(l.Abandon)
	return l, mem, m
}

// fetchFrom reads a replica as Fetch does, with a partial last batch.
func fetchFrom(l *storage.Log) func(context.Context, storage.Offset) ([]byte, error) {
	return func(_ context.Context, from storage.Offset) ([]byte, error) {
		d, err := l.Read(from, storage.ReadOptions{MaxBytes: 200, Limit: l.EndOffset(), MinOneBatch: true})
		defer d.Release()
		var b bytes.Buffer
		for _, r := range d.Regions {
			_, err = r.WriteTo(&b)
		}
		return b.Bytes(), err
	}
}

func flipBits(t *testing.T, s *storage.Segment, pos int64, mask byte) {
	f, err := s.Acquire()
	storagetest.Must(t, err)
	defer s.Release()
	var b [1]byte
	storagetest.Must(t, logfile.ReadFull(f, b[:], pos))
	storagetest.Must(t, storagetest.ErrOf(f.WriteAt([]byte{b[0] ^ mask}, pos)), f.Sync())
}

func segmentBytes(t *testing.T, l *storage.Log) (all string) {
	for _, s := range l.LogSegments() {
		f, err := s.Open()
		storagetest.Must(t, err)
		b, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt32)) // the whole file, not just Size
		f.Close()
		storagetest.Must(t, err)
		all += string(b)
	}
	return all
}

// A flipped bit in any byte is found, and the repair restores the bytes and what consumers see.
func TestScrubAndRepairEveryByte(t *testing.T) {
	good, _, _ := scrubbedLog(t)
	for i, s := range good.LogSegments() {
		for pos := int64(0); pos < s.Size(); pos += golden.Scale[int64](5, 1) {
			for _, mask := range golden.Scale([]byte{1 << (pos % 3)}, []byte{1, 2, 4, 8, 16, 32, 64, 128}) {
				l, _, m := scrubbedLog(t)
				flipBits(t, l.LogSegments()[i], pos, mask)
				found, err := Verify(t.Context(), l, nil)
				if err != nil || len(found) != 1 || found[0].Segment != s.BaseOffset() || pos < found[0].Pos || pos >= found[0].Pos+found[0].Len {
					t.Fatalf("segment %d, byte %d ^ %d: %v, %v", i, pos, mask, found, err)
				}
				err = errors.Join(Repair(t.Context(), l, found[0].Segment, fetchFrom(good)), m.Check(l, m.Acked))
				if err != nil || segmentBytes(t, l) != segmentBytes(t, good) {
					t.Fatalf("%v: not repaired: %v", found, err)
				}
				l.Abandon()
			}
		}
	}
}

func TestScrubRangesAndThrottle(t *testing.T) {
	good, _, _ := scrubbedLog(t)
	l, _, m := scrubbedLog(t)
	flipBits(t, l.LogSegments()[0], 70, 1)
	flipBits(t, l.LogSegments()[0], l.LogSegments()[0].Size()-1, 1)
	read := int64(0)
	found, err := Verify(t.Context(), l, func(n int) error { read += int64(n); return nil })
	if err != nil || len(found) != 2 || fmt.Sprint(found[0].From, found[0].To, found[1].From, found[1].To) != "0 1 6 7" || read != l.Size() {
		t.Fatalf("%v, %v, read %d of %d bytes", found, err, read, l.Size())
	}
	storagetest.Must(t, Repair(t.Context(), l, found[0].Segment, fetchFrom(good)), Repair(t.Context(), l, found[1].Segment, nil))
	storagetest.Must(t, m.Append(l, 'p'), m.Check(l, m.Acked))
	if _, err := Verify(t.Context(), l, func(int) error { return io.EOF }); err != io.EOF {
		t.Errorf("the throttle's error: %v", err)
	}
	if found, err := Verify(t.Context(), l, func(int) error { return l.Truncate(3) }); len(found) > 0 || err != nil {
		t.Errorf("truncated meanwhile: %v, %v", found, err)
	}
}

func TestRepairRefusesOtherBatches(t *testing.T) {
	l, _, _ := scrubbedLog(t)
	cfg := l.Config()
	cfg.Compact = true
	l.SetConfig(cfg)
	flipBits(t, l.LogSegments()[0], 70, 1)
	before := segmentBytes(t, l)
	found, err := Verify(t.Context(), l, nil)
	storagetest.Must(t, err)
	diverged, later := storagetest.Records(1, 1000), storagetest.Records(1, 1001)
	later.SetBaseOffset(1)
	diverged.SetLeaderEpoch(5)
	for name, b := range map[string][]byte{
		"nothing": nil, "damaged too": []byte(before), "another epoch": diverged, "a later offset": later,
		"other boundaries": storagetest.Records(2, 1000), "compacted further": record.AppendEmpty(nil, storagetest.Records(1, 1000)),
	} {
		err := Repair(t.Context(), l, found[0].Segment, func(context.Context, storage.Offset) ([]byte, error) { return b, nil })
		if !errors.Is(err, errReplicaDiffers) || segmentBytes(t, l) != before {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A power cut during a repair leaves the damaged segment or the repaired one.
func TestRepairCrash(t *testing.T) {
	good, _, _ := scrubbedLog(t)
	for n, done := 1, false; !done; n++ {
		l, mem, m := scrubbedLog(t)
		flipBits(t, l.LogSegments()[0], 70, 1)
		found, err := Verify(t.Context(), l, nil)
		storagetest.Must(t, err)
		mem.CrashAfter(n)
		done = Repair(t.Context(), l, found[0].Segment, fetchFrom(good)) == nil
		l.Abandon()
		for seed := range golden.Scale[uint64](4, 100) {
			o := storagetest.Options(mem.AfterCrash(seed), storagetest.Config())
			o.RecoveryPoint = l.RecoveryPoint()
			after, err := storage.OpenLog(o)
			storagetest.Must(t, err)
			if !done {
				err = Repair(t.Context(), after, found[0].Segment, fetchFrom(good))
			}
			if err := errors.Join(err, m.Check(after, m.Acked)); err != nil {
				t.Fatalf("step %d, seed %d: %v", n, seed, err)
			}
			after.Abandon()
		}
	}
}
