package storage

import (
	"math"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

func errOf[T any](_ T, err error) error { return err }

// A log with a flush setting survives a failed fsync and a restart even if the disk refused the failure mark.
func TestRestartAfterFailedFsync(t *testing.T) {
	mem, cfg := newMem(t), testConfig()
	cfg.FlushMessages = 1
	l := openTest(t, mem, cfg)
	broken := true
	mem.FailEvery(syscall.EIO, func(op, _ string) bool { return broken && op != "write" })
	if _, err := l.Append(batch(1, 1000), AppendOptions{LeaderEpoch: -1}); err == nil {
		t.Fatal("acknowledged without an fsync")
	}
	l.Abandon()
	broken = false
	l = openTest(t, mem, cfg)
	must.Succeed(t, errOf(l.Append(batch(1, 1000), AppendOptions{})))
	l.Abandon()
	l = openTest(t, mem.AfterCrash(0), cfg)
	defer l.Abandon()
	if l.EndOffset() != 2 {
		t.Errorf("the log ends at %d, want 2", l.EndOffset())
	}
}

func TestDuplicateWaitsForFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.FlushMessages = 1
		disk := &countingFS{FS: newMem(t), gate: make(chan struct{})}
		l := openTest(t, disk, cfg)
		defer l.Abandon()
		done := make(chan error, 2)
		for range 2 {
			go func() { done <- errOf(l.Append(batch(1, 1000, by(1, 0, 0)), AppendOptions{})) }()
			synctest.Wait()
		}
		if len(done) > 0 {
			t.Error("acknowledged while the fsync runs")
		}
		close(disk.gate)
		must.Succeed(t, <-done, <-done)
	})
}

func TestFlushMs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		l := openTest(t, newMem(t), cfg)
		defer l.Abandon()
		for i, step := range []struct {
			flushMs, sleepMs int64
			want             Offset
		}{{5000, 4999, 0}, {5000, 1, 2}, {5000, 100, 2}, {200, 100, 4}, {0, 0, 5}, {math.MaxInt64, 1e9, 5}} {
			cfg.FlushMs = step.flushMs
			l.SetConfig(cfg)
			must.Succeed(t, errOf(l.Append(batch(1, 1000), AppendOptions{})))
			time.Sleep(time.Duration(step.sleepMs) * time.Millisecond)
			synctest.Wait()
			if got := l.RecoveryPoint(); got != step.want {
				t.Errorf("step %d: flushed to %d, want %d", i, got, step.want)
			}
		}
	})
}

// Index entries that are added after a clean start reach the file, so that retention sees the newest timestamp.
func TestTimeIndexGrowsAfterCleanStart(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	for ms := range int64(3) {
		l, err := OpenLog(o)
		must.Succeed(t, err)
		if got := l.Segments()[0].LargestTimestamp; ms > 0 && got != ms {
			t.Errorf("largest timestamp %d, want %d", got, ms)
		}
		must.Succeed(t, errOf(l.Append(batch(1, ms+1), AppendOptions{})), l.Close())
		o.Clean = true
	}
}
