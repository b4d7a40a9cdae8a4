package storage

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// keeps I39
func TestHeadroomTakesAppendsOnAFullDisk(t *testing.T) {
	const headroomBytes = 1 << 20
	mem, cfg := newMem(t), testConfig()
	cfg.SegmentBytes = 10_000
	o := testOptions(mem, cfg)
	o.Metadata, o.Headroom.Bytes = true, headroomBytes
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	appendOne := func() error {
		b := batch(100, 1)
		b.SetBaseOffset(l.EndOffset())
		_, err := l.AppendAsFollower(b)
		return err
	}
	for len(l.list()) < 4 {
		if err := appendOne(); err != nil {
			t.Fatal(err)
		}
	}
	if usage := must.Get(mem.Usage(l.Dir())); usage.Total-usage.Usable > 2*headroomBytes {
		t.Errorf("closed segments keep their headroom: %d bytes are used", usage.Total-usage.Usable)
	}
	for round := range 2 {
		mem.SetFilled(true)
		before := l.Size()
		var err error
		for err == nil {
			err = appendOne()
		}
		if grown := l.Size() - before; grown < headroomBytes*7/8 || !lacksSpace(err) || !l.HeadroomExhausted() {
			t.Fatalf("round %d: %v after %d bytes", round, err, grown)
		}
		mem.SetFilled(false)
		l.RenewHeadroom()
	}
}

// keeps I39
func TestACrashWhileAFullDiskIsFreedKeepsTheEndOffset(t *testing.T) {
	for step, done := 1, false; !done; step++ {
		mem, cfg := newMem(t), testConfig()
		cfg.RetentionMs = 1
		l := openTest(t, mem, cfg)
		must.Get(l.Append(batch(3, 1), AppendOptions{}))
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		must.Succeed(t, l.SetFsyncMark(true))
		mem.SetFilled(true)
		mem.CrashAfter(step)
		_, err := l.DeleteOldSegments(3)
		if done = err == nil; (done && l.Size() > 0) || step > 100 {
			t.Fatalf("%d bytes are left: %v", l.Size(), err)
		}
		for seed := range uint64(8) {
			o := testOptions(mem.AfterCrash(seed), cfg)
			o.RecoveryPoint = 3
			after := must.Get(OpenLog(o))
			if after.EndOffset() != 3 || after.LostFlushed() || !after.Whole() || after.InDoubt() {
				t.Errorf("step %d, seed %d: the log ends at %d, or counts as damaged", step, seed, after.EndOffset())
			}
			after.Abandon()
		}
		l.Abandon()
	}
}

func TestEmptyingALogOnAFullDiskFreesItsDirectoryEntries(t *testing.T) {
	mem, cfg := newMem(t), testConfig()
	cfg.RetentionMs, cfg.SegmentBytes, cfg.FileDeleteDelayMs = 1, 10_000, 3_600_000
	l := openTest(t, mem, cfg)
	defer l.Abandon()
	for len(l.list()) < 4 {
		must.Get(l.Append(batch(100, 1), AppendOptions{}))
	}
	must.Succeed(t, l.Flush())
	mem.SetFilled(true)
	if deleted := must.Get(l.DeleteOldSegments(l.EndOffset())); deleted != 4 {
		t.Fatalf("%d of 4 segments are deleted", deleted)
	}
	for _, file := range must.Get(mem.ReadDir(l.Dir())) {
		if strings.HasSuffix(file.Name(), logfile.DeletedSuffix) {
			t.Errorf("%s is left", file.Name())
		}
	}
}
