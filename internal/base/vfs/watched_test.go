package vfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A stallingFS holds each Rename and SyncDir below /a until stall returns.
type stallingFS struct {
	FS
	stall func()
}

func (s stallingFS) Rename(oldname, _ string) error { return s.SyncDir(oldname) }

func (s stallingFS) SyncDir(name string) error {
	if strings.HasPrefix(name, "/a/") {
		s.stall()
	}
	return nil
}

func TestAStalledDiskHoldsABoundedNumberOfCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inside atomic.Int64
		thaw := make(chan struct{})
		w := Watch(stallingFS{NewMem(), func() { inside.Add(1); <-thaw }}, "/a", "/ab")
		var callers sync.WaitGroup
		for i := range 10 * callsMax {
			name := fmt.Sprint("/a/", i)
			callers.Go(func() {
				if err := w.SyncDir(name); err != nil {
					t.Error(err)
				}
			})
			callers.Go(func() {
				if err := w.Rename(name, name); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Minute)
		if got := inside.Load(); got != 2*callsMax {
			t.Errorf("%d calls have reached the disk, want %d", got, 2*callsMax)
		}
		if got := w.Disk("/a").Activity().Waiting; got != time.Minute {
			t.Errorf("the oldest call has waited for %v, want a minute", got)
		}
		if err := w.SyncDir("/ab"); err != nil || w.Disk("/ab").Activity() != (DiskActivity{}) {
			t.Errorf("the other disk: %v, %+v", err, w.Disk("/ab").Activity())
		}
		close(thaw)
		callers.Wait()
		if got := w.Disk("/a").Activity().Waiting; got != 0 {
			t.Errorf("after the stall, a call has waited for %v", got)
		}
	})
}

// A delayingFS delays the creation of files, and statfs.
type delayingFS struct {
	FS
	delay, creations atomic.Int64
}

func (d *delayingFS) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	d.creations.Add(1)
	time.Sleep(time.Duration(d.delay.Load()))
	return d.FS.OpenFile(name, flag, perm)
}

func (d *delayingFS) Usage(string) (Usage, error) {
	time.Sleep(time.Duration(d.delay.Load()))
	return Usage{Total: 100, Usable: d.delay.Load() / int64(time.Second)}, nil
}

func TestProbesTellASlowDiskFromALargeFsync(t *testing.T) {
	for _, c := range []struct {
		name         string
		fsync, probe time.Duration
		always       bool
		want         Speed
	}{
		{name: "idle, and nobody asks", probe: time.Minute, want: Quick},
		{name: "idle and slow", probe: 2 * time.Second, always: true, want: Slow},
		{name: "idle and hung", probe: time.Minute, always: true, want: Stalled},
		{name: "a large fsync", fsync: 9 * time.Second, want: Quick},
		{name: "a slow fsync starts the probes", fsync: 2 * time.Second, probe: 2 * time.Second, want: Slow},
		{name: "one file hangs", fsync: time.Minute, want: Stalled},
	} {
		synctest.Test(t, func(t *testing.T) {
			raw := &delayingFS{FS: NewMem()}
			raw.delay.Store(int64(c.probe))
			w := Watch(stallingFS{raw, func() { time.Sleep(c.fsync) }}, "/a")
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			running.Go(func() { w.Disk("/a").Probe(ctx, raw, func() bool { return c.always }) })
			running.Go(func() {
				if err := errors.Join(w.MkdirAll("/a", 0o755), w.SyncDir("/a/p")); err != nil {
					t.Error(err)
				}
			})
			worst := Quick
			for range 15 {
				time.Sleep(time.Second)
				worst = max(worst, w.Disk("/a").Activity().Speed)
			}
			if probed := raw.creations.Load() > 0; worst != c.want || probed != (c.always || c.fsync > 0) {
				t.Errorf("%s: speed %d, want %d; probed: %v", c.name, worst, c.want, probed)
			}
			raw.delay.Store(0)
			time.Sleep(time.Minute)
			if got := w.Disk("/a").Activity(); got.Speed != Quick {
				t.Errorf("%s: after the repair: %+v", c.name, got)
			}
		})
	}
}

func TestAHungStatfsIsAStallAndHoldsUpNoReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raw := &delayingFS{FS: NewMem()}
		w := Watch(raw, "/a")
		expect := func(usable int64, within time.Duration) {
			t.Helper()
			began := time.Now()
			if got, err := w.RecentUsage("/a"); err != nil || got != (Usage{Total: 100, Usable: usable}) || time.Since(began) > within {
				t.Errorf("%+v, %v after %v; want %d within %v", got, err, time.Since(began), usable, within)
			}
		}
		expect(0, 0)
		raw.delay.Store(int64(time.Minute))
		expect(0, slowCall)
		expect(0, 0)
		time.Sleep(stalledAfter)
		if got := w.Disk("/a").Activity(); got.Speed != Stalled {
			t.Errorf("%+v", got)
		}
		time.Sleep(time.Minute)
		expect(60, slowCall)
		time.Sleep(time.Minute)
	})
}

func TestARefusalOutlastsOtherWrites(t *testing.T) {
	mem := NewMem()
	w := Watch(mem, "/a")
	disk := w.Disk("/a")
	create := func(name string) error {
		f, err := w.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		return f.Close()
	}
	mem.FailEvery(syscall.ENOSPC, func(_, name string) bool { return strings.HasSuffix(name, "new") })
	if err := errors.Join(w.MkdirAll("/a", 0o755), create("/a/old")); err != nil || disk.Activity().Refused != nil {
		t.Fatalf("%v, %+v", err, disk.Activity())
	}
	if create("/a/new") == nil || create("/a/old") != nil || disk.Activity().Refused == nil {
		t.Fatalf("after a refusal: %+v", disk.Activity())
	}
	first := disk.Activity().Refused
	err := create("/a/new")
	if disk.ForgetRefusal(first); disk.Activity().Refused == nil {
		t.Fatalf("a later refusal was forgotten: %v", err)
	}
	if disk.ForgetRefusal(disk.Activity().Refused); disk.Activity().Refused != nil {
		t.Error("the refusal stays")
	}
}
