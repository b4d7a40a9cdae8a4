package storage

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

// The disk keeps any subset of the names that were not fsynced.
func TestPowerCutDuringRollLeavesNoGap(t *testing.T) {
	for step := 1; step <= 10; step++ {
		mem := newMem(t)
		l := openTest(t, mem, testConfig())
		if _, err := l.Append(batch(2, 1000), AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		size := l.list()[0].size.Load()
		if _, err := l.Append(batch(2, 1000), AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		mem.CrashAfter(step)
		rollErr := l.Roll()
		l.Abandon()
		for seed := range uint64(100) {
			after := openTest(t, mem.AfterCrash(seed), testConfig())
			end, batches := after.EndOffset(), after.list()[0].size.Load()/size
			after.Abandon()
			if end != Offset(2*batches) {
				t.Fatalf("step %d (%v), seed %d: the log ends at %d with %d batches of two records", step, rollErr, seed, end, batches)
			}
		}
	}
}

// cutShort returns a disk with a log of unflushed segments that have four offsets each. The first has lost the offsets from 2 on.
func cutShort(t *testing.T, segments int, tornBytes int64) *vfs.Mem {
	mem := newMem(t)
	l := openTest(t, mem, testConfig())
	l.background.Stop()
	for range segments {
		must.Succeed(t, l.Roll())
		must.Succeed(t, errOf(l.Append(batch(2, 1000), AppendOptions{})))
		must.Succeed(t, errOf(l.Append(batch(2, 1000), AppendOptions{})))
	}
	l.Abandon()
	first := must.Get(mem.OpenFile(firstSegment, os.O_RDWR, 0))
	must.Succeed(t, cutDurably(first, must.Get(first.Size())/2+tornBytes), first.Close(), mem.SyncDir(path.Dir(firstSegment)))
	return mem
}

// Recovery removes the segments after one that lacks its end. The power fails again meanwhile. keeps I41
func TestPowerCutDuringRecoveryLeavesNoGap(t *testing.T) {
	for name, disk := range map[string]func() *vfs.Mem{
		"a lost batch": func() *vfs.Mem { return cutShort(t, 5, 0) },
		"a torn batch": func() *vfs.Mem { return cutShort(t, 5, 10) },
		"an earlier recovery has ended before its fsync": func() *vfs.Mem {
			mem := cutShort(t, 3, 0)
			mem.FailNth(1, syscall.EMFILE, func(op, name string) bool { return op == "remove" && strings.HasSuffix(name, "08.index") })
			if _, err := OpenLog(testOptions(mem, testConfig())); !errors.Is(err, syscall.EMFILE) {
				t.Fatalf("the earlier recovery has ended with %v", err)
			}
			return mem
		},
	} {
		for step, recovered := 1, false; !recovered; step++ {
			mem := disk()
			mem.CrashAfter(step)
			if l, err := OpenLog(testOptions(mem, testConfig())); err == nil {
				recovered = true
				l.Abandon()
			}
			for seed := range uint64(30) {
				after := openTest(t, mem.AfterCrash(seed), testConfig())
				end := after.EndOffset()
				after.Abandon()
				if end != 2 {
					t.Fatalf("%s, step %d, seed %d: the log ends at %d, but lacks offset 2", name, step, seed, end)
				}
			}
		}
	}
}

// A follower rolls at 4, truncates to 2, and rolls at 4 again because compaction has removed the offsets 2 and 3 from its leader.
func TestAnOutdatedRollMarkCutsNothing(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	o.Config.SegmentBytes, o.Config.Compact = 200, true
	l := must.Get(OpenLog(o))
	l.background.Stop()
	copyBatch := func(base Offset, records int) {
		must.Succeed(t, errOf(l.AppendAsFollower(batch(records, 1000, func(b *record.Builder) { b.BaseOffset = base }))))
	}
	for _, base := range []Offset{0, 2, 4} {
		copyBatch(base, 2)
	}
	must.Succeed(t, l.Truncate(2))
	copyBatch(4, 6)
	copyBatch(10, 6)
	l.Abandon()
	after := must.Get(OpenLog(o))
	defer after.Abandon()
	if end := after.EndOffset(); end != 16 {
		t.Errorf("after a kill, the log ends at %d, want 16", end)
	}
}

// Retention dates a closed segment by the last entry of its time index, which the roll writes after the records were flushed. keeps I30
func TestPowerCutDuringRollKeepsTheLargestTimestamp(t *testing.T) {
	const last = 1020
	for step := 1; step <= 30; step++ {
		mem := newMem(t)
		l := openTest(t, mem, testConfig())
		_, err := l.Append(batch(2, 1000), AppendOptions{})
		if err := errors.Join(err, l.Close()); err != nil { // so that the index has an earlier entry
			t.Fatal(err)
		}
		o := testOptions(mem, testConfig())
		o.Clean = true
		if l, err = OpenLog(o); err != nil {
			t.Fatal(err)
		}
		_, err = l.Append(batch(2, last), AppendOptions{})
		if err := errors.Join(err, l.Flush()); err != nil {
			t.Fatal(err)
		}
		mem.CrashAfter(step)
		rollErr := l.Roll()
		l.Abandon()
		for seed := range uint64(30) {
			disk := mem
			for cut := range 2 { // the second one follows the recovery
				disk = disk.AfterCrash(seed)
				o := testOptions(disk, testConfig())
				o.RecoveryPoint = l.RecoveryPoint()
				after, err := OpenLog(o)
				if err != nil {
					t.Fatal(err)
				}
				got, err := after.list()[0].LargestTimestamp()
				if err := errors.Join(err, after.Flush()); err != nil || got != last {
					t.Fatalf("step %d (%v), seed %d, cut %d: the largest timestamp is %d (%v)", step, rollErr, seed, cut, got, err)
				}
				after.Abandon()
			}
		}
	}
}

const firstSegment = "/data/orders-3/00000000000000000000.log"

// killedDuringRoll returns the options of a preallocated log whose five batches were flushed, and whose roll was not. Nothing is lost yet.
func killedDuringRoll(t *testing.T) (_ *vfs.Mem, _ LogOptions, segmentBytes int64) {
	mem, cfg := newMem(t), testConfig()
	cfg.Preallocate = true
	l := openTest(t, mem, cfg)
	for range 5 {
		must.Succeed(t, errOf(l.Append(batch(2, 1000), AppendOptions{})))
	}
	must.Succeed(t, l.Flush())
	l.background.Stop()
	must.Succeed(t, l.Roll())
	l.Abandon()
	o := testOptions(mem, cfg)
	o.RecoveryPoint = l.RecoveryPoint()
	return mem, o, l.Size()
}

// keeps I30
func TestRollMarkOutlastsAnUnsyncedTrim(t *testing.T) {
	mem, o, size := killedDuringRoll(t)
	l, err := OpenLog(o)
	must.Succeed(t, err)
	must.Succeed(t, l.Close())
	for seed := range uint64(20) {
		if got := must.Get(mem.AfterCrash(seed).Stat(firstSegment)).Size(); got != size {
			t.Fatalf("seed %d: the closed segment has %d bytes, want %d", seed, got, size)
		}
	}
}

func TestDamageCutsNothingFromAMarkedSegment(t *testing.T) {
	const length, payload = 8, 70 // a byte of each, in the second batch
	for _, field := range []int64{length, payload} {
		mem, o, size := killedDuringRoll(t)
		content := must.Get(vfs.ReadFile(mem, firstSegment))
		content[size/5+field] ^= 0x40
		must.Succeed(t, vfs.WriteFile(mem, firstSegment, content))
		l, err := OpenLog(o)
		must.Succeed(t, err)
		if !slices.Equal(must.Get(vfs.ReadFile(mem, firstSegment)), content) {
			t.Errorf("damage at byte %d of a batch has changed the segment", field)
		}
		l.Abandon()
	}
}

// The batches behind a damaged header have unknown timestamps, so retention must not date the segment by those before it.
func TestDamagedHeaderDoesNotAgeASegment(t *testing.T) {
	const magic = 16
	mem, o, size := killedDuringRoll(t)
	content := must.Get(vfs.ReadFile(mem, firstSegment))
	content[size/5+magic] ^= 0x40
	must.Succeed(t, vfs.WriteFile(mem, firstSegment, content))
	for _, start := range []string{"finishes the roll", "reads the rebuilt index", "rebuilds a cut index"} {
		l := must.Get(OpenLog(o))
		if got, want := must.Get(l.list()[0].LargestTimestamp()), must.Get(l.list()[0].LastModified()); got != want {
			t.Errorf("after a start that %s, the segment is dated %d, want %d", start, got, want)
		}
		must.Succeed(t, l.Close())
		o.Clean = true
		if start == "reads the rebuilt index" {
			must.Succeed(t, vfs.WriteFile(mem, strings.TrimSuffix(firstSegment, ".log")+".timeindex", []byte{1}))
		}
	}
}

func TestUnreadableSegmentRolls(t *testing.T) {
	mem := newMem(t)
	l := openTest(t, mem, testConfig())
	must.Succeed(t, errors.Join(errOf(l.Append(batch(2, 1000), AppendOptions{})), l.Close()))
	o := testOptions(mem, testConfig())
	o.Clean = true
	l = must.Get(OpenLog(o))
	defer l.Abandon()
	mem.FailEvery(syscall.EIO, func(op, name string) bool { return op == "read" && strings.HasSuffix(name, firstSegment) })
	must.Succeed(t, l.Roll())
}
