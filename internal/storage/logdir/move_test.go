package logdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

var moved = TopicPartition{Topic: "t", Partition: 0}

// movable returns a flushed log in /a with offsets 1 to 5 in three segments.
func movable(t *testing.T) (*world, *Manager, *storage.Log) {
	w := newWorld(t, "/a", "/b")
	m := w.start()
	l := w.create(m, "t", 0)
	for range 3 {
		storagetest.Must(t, l.Roll())
		w.append(l, 2)
	}
	storagetest.Must(t, storagetest.ErrOf(l.DeleteRecords(1)), l.Flush(), m.writeCheckpoints(m.dirs[0]))
	return w, m, l
}

// Appends, a truncation and retention during a move all reach the new directory.
func TestMoveLog(t *testing.T) {
	w, m, l := movable(t)
	calls := 0
	storagetest.Must(t, m.MoveLog(t.Context(), moved, "/b", func(context.Context, int) error {
		if calls++; calls != 3 {
			return nil
		}
		if f := m.FutureLogs(); len(f) != 1 || f[0].Dir != "/b" || f[0].OffsetLag != 2 || f[0].Size == 0 {
			t.Errorf("future logs: %+v", f)
		}
		if err := m.MoveLog(t.Context(), moved, "/b", nil); !errors.Is(err, ErrMoveInProgress) {
			t.Errorf("second move: %v", err)
		}
		storagetest.Must(t, m.Truncate(moved, 3), storagetest.ErrOf(l.DeleteRecords(2)), storagetest.ErrOf(l.DeleteOldSegments(3)))
		w.append(l, 4)
		return nil
	}))
	w.append(l, 1)
	for range 2 {
		if got := fmt.Sprint(l.Dir(), recordsOf(t, l), w.ls("/a")); got != "/b/t-0[2 3 4 5 6 7]t-0.*-delete" {
			t.Error(got)
		}
		w.close(m, 1)
		m = w.start()
		l = m.Log(moved)
	}
}

func TestMoveLogWhileInUse(t *testing.T) {
	w, m, l := movable(t)
	var mover sync.WaitGroup
	mover.Go(func() {
		for i := range 21 {
			if err := m.MoveLog(t.Context(), moved, []string{"/b", "/a"}[i%2], nil); err != nil {
				t.Error(err)
			}
		}
	})
	for i := range Offset(300) {
		w.append(l, 1)
		d, err := l.Read(1+i%5, storage.ReadOptions{MaxBytes: 100, Limit: l.EndOffset()})
		storagetest.Must(t, err, l.Flush())
		storagetest.Must(t, storagetest.ErrOf(d.Regions[0].WriteTo(io.Discard)))
		d.Release()
	}
	mover.Wait()
	m.Abort()
	w.fs = w.fs.AfterCrash(1)
	if n := len(recordsOf(t, w.start().Log(moved))); n != 306 {
		t.Errorf("%d records, want 306", n)
	}
}

func TestMoveLogAbandoned(t *testing.T) {
	w, m, l := movable(t)
	if err := m.MoveLog(t.Context(), moved, "/c", nil); !errors.Is(err, ErrLogDirNotFound) {
		t.Errorf("unknown directory: %v", err)
	}
	w.fs.FailNth(2, syscall.ENOSPC, func(op, name string) bool { return op == "write" && strings.HasPrefix(name, "/b") })
	if err := m.MoveLog(t.Context(), moved, "/b", nil); !errors.Is(err, syscall.ENOSPC) || w.ls("/b") != "" {
		t.Errorf("full disk: %v; left %q", err, w.ls("/b"))
	}
	w.append(l, 1)
	if err := m.MoveLog(t.Context(), moved, "/b", func(context.Context, int) error { return m.DeleteLog(moved) }); !errors.Is(err, context.Canceled) || w.ls("/b") != "" {
		t.Errorf("deleted: %v; left %q", err, w.ls("/b"))
	}
}

// After a power cut at any step the partition has exactly one log, and it is whole.
func TestMoveLogCrash(t *testing.T) {
	for n, done := 1, false; !done; n++ {
		w, m, _ := movable(t)
		disk := w.fs
		disk.CrashAfter(n)
		done = m.MoveLog(t.Context(), moved, "/b", nil) == nil
		m.Abort()
		for seed := range golden.Scale[uint64](3, 20) {
			w.fs = disk.AfterCrash(seed)
			m = w.start()
			l := m.Log(moved)
			if l == nil || l.StartOffset() != 1 || len(recordsOf(t, l)) != 6 || done && l.Dir() != "/b/t-0" {
				t.Fatalf("step %d, seed %d: /a has %q, /b has %q", n, seed, w.ls("/a"), w.ls("/b"))
			}
			m.Abort()
		}
	}
}

// The source of a move may be lost with the crash, so that the partial copy is the only one.
func TestInterruptedMoveWithoutItsSourceIsKept(t *testing.T) {
	w, m, l := movable(t)
	disk := w.fs
	stop := errors.New("crashed")
	err := m.MoveLog(t.Context(), moved, "/b", func(context.Context, int) error {
		w.fs = disk.AfterCrash(1)
		return stop
	})
	if !errors.Is(err, stop) {
		t.Fatal(err)
	}
	m.Abort()
	storagetest.Must(t, w.fs.RemoveAll("/a/t-0"))
	left, err := w.start().Leftovers()
	if err != nil || len(left) != 1 || left[0].Kind != logfile.DirStray || left[0].TopicID != l.TopicID() {
		t.Errorf("the directories that are no replica: %+v, %v", left, err)
	}
}
