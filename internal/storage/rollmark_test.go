package storage

import (
	"errors"
	"testing"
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
