package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
)

// scrubbedLog returns a flushed log of a closed and an active segment, with aborted transactions in both.
func scrubbedLog(t *testing.T) (*Log, *vfs.Mem, *faultModel) {
	mem, m := newMem(t), new(faultModel)
	l := openTest(t, mem, testConfig())
	for _, segment := range []string{"paAbpDp", "aApp"} {
		must(t, l.Roll())
		for _, step := range []byte(segment) {
			must(t, m.append(l, step))
		}
	}
	must(t, l.Flush())
	t.Cleanup(l.Abandon)
	return l, mem, m
}

// fetchFrom reads a replica as Fetch does, with a partial last batch.
func fetchFrom(l *Log) func(context.Context, Offset) ([]byte, error) {
	return func(_ context.Context, from Offset) ([]byte, error) {
		d, err := l.Read(from, ReadOptions{MaxBytes: 200, Limit: l.EndOffset(), MinOneBatch: true})
		defer d.Release()
		var b bytes.Buffer
		for _, r := range d.Regions {
			_, err = r.WriteTo(&b)
		}
		return b.Bytes(), err
	}
}

func flipBits(t *testing.T, s *Segment, pos int64, mask byte) {
	f, err := s.Acquire()
	must(t, err)
	defer s.Release()
	var b [1]byte
	must(t, logfile.ReadFull(f, b[:], pos))
	must(t, errOf(f.WriteAt([]byte{b[0] ^ mask}, pos)), f.Sync())
}

func segmentBytes(t *testing.T, l *Log) (all string) {
	for _, s := range l.list() {
		all += get(t, l.at.FS, l.at.Path(s.FileName()))
	}
	return all
}

// A flipped bit in any byte is found, and the repair restores the bytes and what consumers see.
func TestScrubAndRepairEveryByte(t *testing.T) {
	good, _, _ := scrubbedLog(t)
	for i, s := range good.list() {
		for pos := int64(0); pos < s.Size(); pos += golden.Scale[int64](5, 1) {
			for _, mask := range golden.Scale([]byte{1 << (pos % 3)}, []byte{1, 2, 4, 8, 16, 32, 64, 128}) {
				l, _, m := scrubbedLog(t)
				flipBits(t, l.list()[i], pos, mask)
				found, err := l.Scrub(t.Context(), nil)
				if err != nil || len(found) != 1 || found[0].Segment != s.base || pos < found[0].Pos || pos >= found[0].Pos+found[0].Len {
					t.Fatalf("segment %d, byte %d ^ %d: %v, %v", i, pos, mask, found, err)
				}
				err = errors.Join(l.Repair(t.Context(), found[0], fetchFrom(good)), m.check(l, m.acked))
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
	flipBits(t, l.list()[0], 70, 1)
	flipBits(t, l.list()[0], l.list()[0].Size()-1, 1)
	read := int64(0)
	found, err := l.Scrub(t.Context(), func(n int) error { read += int64(n); return nil })
	if err != nil || len(found) != 2 || fmt.Sprint(found[0].From, found[0].To, found[1].From, found[1].To) != "0 1 6 7" || read != l.Size() {
		t.Fatalf("%v, %v, read %d of %d bytes", found, err, read, l.Size())
	}
	must(t, l.Repair(t.Context(), found[0], fetchFrom(good)), l.Repair(t.Context(), found[1], nil), m.append(l, 'p'), m.check(l, m.acked))
	if _, err := l.Scrub(t.Context(), func(int) error { return io.EOF }); err != io.EOF {
		t.Errorf("the throttle's error: %v", err)
	}
	if found, err := l.Scrub(t.Context(), func(int) error { return l.Truncate(3) }); len(found) > 0 || err != nil {
		t.Errorf("truncated meanwhile: %v, %v", found, err)
	}
}

func TestRepairRefusesOtherBatches(t *testing.T) {
	l, _, _ := scrubbedLog(t)
	cfg := l.Config()
	cfg.Compact = true
	l.SetConfig(cfg)
	flipBits(t, l.list()[0], 70, 1)
	before := segmentBytes(t, l)
	found, err := l.Scrub(t.Context(), nil)
	must(t, err)
	diverged := batch(1, 1000)
	diverged.SetLeaderEpoch(5)
	for name, b := range map[string][]byte{
		"nothing": nil, "damaged too": []byte(before), "another epoch": diverged, "a later offset": run(1),
		"other boundaries": batch(2, 1000), "compacted further": record.AppendEmpty(nil, batch(1, 1000)),
	} {
		err := l.Repair(t.Context(), found[0], func(context.Context, Offset) ([]byte, error) { return b, nil })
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
		flipBits(t, l.list()[0], 70, 1)
		found, err := l.Scrub(t.Context(), nil)
		must(t, err)
		mem.CrashAfter(n)
		done = l.Repair(t.Context(), found[0], fetchFrom(good)) == nil
		l.Abandon()
		for seed := range golden.Scale[uint64](4, 100) {
			o := testOptions(mem.AfterCrash(seed), testConfig())
			o.RecoveryPoint = l.RecoveryPoint()
			after, err := OpenLog(o)
			must(t, err)
			if !done {
				err = after.Repair(t.Context(), found[0], fetchFrom(good))
			}
			if err := errors.Join(err, m.check(after, m.acked)); err != nil {
				t.Fatalf("step %d, seed %d: %v", n, seed, err)
			}
			after.Abandon()
		}
	}
}
