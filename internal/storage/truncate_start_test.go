package storage

import (
	"errors"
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
