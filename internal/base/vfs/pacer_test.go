package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// A modelDisk writes one thing after another, and each takes a latency more.
type modelDisk struct {
	bytesPerSecond int64
	latency        time.Duration

	mu           sync.Mutex
	free         time.Time
	longestQueue time.Duration
}

func (d *modelDisk) write(bytes int64) {
	d.mu.Lock()
	queue := max(time.Until(d.free), 0) + time.Duration(bytes)*time.Second/time.Duration(d.bytesPerSecond)
	d.free, d.longestQueue = time.Now().Add(queue), max(d.longestQueue, queue)
	d.mu.Unlock()
	time.Sleep(queue + d.latency)
}

// work writes in steps for a time, and returns the share of the disk's rate that it got.
func (d *modelDisk) work(p *Pacer, duration time.Duration) (share float64) {
	var written int64
	began := time.Now()
	for time.Since(began) < duration {
		step := p.Next()
		step.Begin()
		d.write(step.Bytes)
		step.End(step.Bytes)
		written += step.Bytes
	}
	return float64(written) / time.Since(began).Seconds() / float64(d.bytesPerSecond)
}

func newPacer() *Pacer { return Watch(NewMem(), "/a").Disk("/a").Pacer() }

// keeps I6
func TestStepsFollowTheDisk(t *testing.T) {
	for name, test := range map[string]struct {
		disk     *modelDisk
		minShare float64
	}{
		"a slow volume":  {&modelDisk{bytesPerSecond: 20e6, latency: time.Millisecond}, 0.95},
		"a cloud volume": {&modelDisk{bytesPerSecond: 125e6, latency: 2 * time.Millisecond}, 0.93},
		"a local disk":   {&modelDisk{bytesPerSecond: 2e9, latency: 200 * time.Microsecond}, 0.95},
		// Smaller steps would not shorten the latency, so they stay as large as on the cloud volume.
		"slow fsyncs": {&modelDisk{bytesPerSecond: 125e6, latency: 400 * time.Millisecond}, 0.09},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacer()
			var other float64
			var beside sync.WaitGroup
			beside.Go(func() { other = test.disk.work(p, time.Minute) })
			own := test.disk.work(p, time.Minute)
			beside.Wait()
			if min(own, other) < test.minShare/3 || own+other < test.minShare || test.disk.longestQueue > 2*stepTime {
				t.Errorf("%s: shares of %.2f and %.2f, and a queue of up to %v", name, own, other, test.disk.longestQueue)
			}
		})
	}
}

// A record waits for the running fsync, and then for its own. Each writes the data, the file system's journal, and its commit record.
func TestARecordMeetsOneStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, model := Watch(NewMem(), "/a").Disk("/a"), &modelDisk{bytesPerSecond: 20e6, latency: time.Millisecond}
		var share float64
		var beside sync.WaitGroup
		beside.Go(func() { share = model.work(d.Pacer(), 10*time.Second) })
		var longest time.Duration
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(17 * time.Millisecond) {
			began := time.Now()
			for range 2 {
				time.Sleep(time.Millisecond)
				must.Succeed(t, d.sync(func() error {
					for range 3 {
						model.write(4096)
					}
					return nil
				}))
			}
			longest = max(longest, time.Since(began))
		}
		beside.Wait()
		if longest > stepTime*3/2 || share < 0.8 {
			t.Errorf("a record waited for %v, and the steps got %.2f of the disk", longest, share)
		}
	})
}

func TestAnFsyncThatHangsDelaysAStepForABoundedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, hangs := Watch(NewMem(), "/a").Disk("/a"), make(chan error)
		defer close(hangs)
		go func() { must.Succeed(t, d.sync(func() error { return <-hangs })) }()
		time.Sleep(time.Millisecond)
		began, step := time.Now(), d.Pacer().Next()
		step.Begin()
		step.End(step.Bytes)
		if waited := time.Since(began); waited != giveWayMax {
			t.Errorf("the step waited for %v", waited)
		}
	})
}

func TestStepsBeginSmallAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, slower := newPacer(), &modelDisk{bytesPerSecond: 10e6}
		(&modelDisk{bytesPerSecond: 1e9}).work(p, time.Second)
		time.Sleep(2 * pacerRest)
		slower.work(p, time.Second)
		if slower.longestQueue > 2*stepTime {
			t.Errorf("the queue grew to %v", slower.longestQueue)
		}
	})
}

func TestAStepThatHangsDelaysOthersForABoundedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := newPacer(), time.Now()
		hung, other := p.Next(), p.Next()
		hung.Begin()
		other.Begin()
		other.End(other.Bytes)
		if waited := time.Since(began); waited != turnWaitMax || len(p.turn) != 1 {
			t.Errorf("the other step waited for %v, and left %d turns taken", waited, len(p.turn))
		}
	})
}

func TestAFailedStepFailsTheFile(t *testing.T) {
	m := NewMem()
	f := InBackground(must.Get(Watch(m, "/").OpenFile("/file", os.O_RDWR|os.O_CREATE, 0o644)))
	m.FailNth(1, syscall.EIO, func(op, _ string) bool { return op == "sync" })
	must.Get(f.WriteAt(make([]byte, StepMin), 0))
	for _, err := range []error{f.Sync(), f.Sync(), f.Close()} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v after the fsync of a step has failed", err)
		}
	}
}

func TestWriteBackEndsWhenItMustHurry(t *testing.T) {
	dir := filepath.ToSlash(t.TempDir())
	fsys, name := Watch(OS(), dir), dir+"/file"
	const size = 64 * StepMin
	must.Succeed(t, os.WriteFile(name, make([]byte, size), 0o644))
	asked := 0
	f := must.Get(fsys.OpenFile(name, os.O_RDONLY, 0))
	must.Succeed(t, WriteBack(f, 0, size, func() bool { asked++; return asked == 3 }), f.Close())
	if asked != 3 || len(fsys.Disk(dir).pacer.turn) != 0 {
		t.Errorf("it asked %d times, and left %d turns taken", asked, len(fsys.Disk(dir).pacer.turn))
	}
}
