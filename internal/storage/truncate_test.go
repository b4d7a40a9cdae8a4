package storage

import (
	"errors"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// The log start lies inside the batch that is truncated, so no record remains. The log must not forget its offsets.
func TestCrashWhileTruncatingInsideTheFirstBatch(t *testing.T) {
	const boundary, start = 8, 10
	for step, done := 0, false; !done; step++ {
		mem := newMem(t)
		l, err := OpenLog(testOptions(mem, testConfig()))
		must.Succeed(t, err)
		for n := range 4 {
			_, err := l.Append(batch(4, 1000), AppendOptions{LeaderEpoch: 1})
			if must.Succeed(t, err); n != 1 {
				must.Succeed(t, l.Roll())
			}
		}
		_, err = l.DeleteRecords(start)
		must.Succeed(t, errors.Join(err, l.Flush()))
		mem.CrashAfter(step)
		err = l.Truncate(start + 1)
		if done = err == nil; !done && !errors.Is(err, vfs.ErrCrashed) {
			t.Fatal(err)
		}
		l.Abandon()
		for seed := range uint64(8) {
			l, err := OpenLog(testOptions(mem.AfterCrash(seed), testConfig()))
			must.Succeed(t, err)
			if err := checkLog(l, &workload{acked: boundary, start: start}); err != nil {
				t.Fatalf("step %d, seed %d: %v", step, seed, err)
			}
			if done && (l.StartOffset() != start || l.EndOffset() != start) {
				t.Errorf("seed %d: the log has offsets %d to %d", seed, l.StartOffset(), l.EndOffset())
			}
			l.Abandon()
		}
	}
}

// The first truncation writes a snapshot at offset 8. The third must not load it, because the second has removed a batch below it.
func TestTruncationRemovesLaterProducerSnapshots(t *testing.T) {
	const kept, removed, replacing = 1, 2, 3
	l, err := OpenLog(testOptions(newMem(t), testConfig()))
	must.Succeed(t, err)
	defer l.Abandon()
	write := func(producerID int64, sequence int32) error {
		return errOf(l.Append(batch(4, 1000, by(producerID, 0, sequence)), AppendOptions{LeaderEpoch: 1}))
	}
	must.Succeed(t, write(kept, 0), write(removed, 0), write(removed, 4), l.Truncate(8), l.Truncate(4))
	must.Succeed(t, write(replacing, 0), write(replacing, 4), l.Truncate(8))
	var known []int64
	for _, p := range l.Producers().All() {
		known = append(known, p.ProducerID)
	}
	if slices.Sort(known); !slices.Equal(known, []int64{kept, replacing}) {
		t.Errorf("the log knows the producers %v", known)
	}
}
