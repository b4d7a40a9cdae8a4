package vfs

import (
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

func TestTwoSlowSyncsMakeASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var takes time.Duration
		w := Watch(stallingFS{NewMem(), func() { time.Sleep(takes) }}, "/a")
		const s = time.Second
		for i, step := range []struct{ takes, want time.Duration }{
			{9 * s, 0}, {0, 0}, {4 * s, 0}, {3 * s, 3 * s}, {0, 0}, {3 * s, 0}, {3 * s, 3 * s},
		} {
			takes = step.takes
			if err := w.SyncDir("/a/p"); err != nil || w.Disk("/a").Activity().SlowSyncs != step.want {
				t.Errorf("fsync %d: %v, %+v; want %v", i, err, w.Disk("/a").Activity(), step.want)
			}
		}
		time.Sleep(slowSyncAgeMax)
		if got := w.Disk("/a").Activity(); got.SlowSyncs != 0 {
			t.Errorf("an idle disk stays slow: %+v", got)
		}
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
