package logdir

import (
	"path"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// A sizelessFS is a volume without statfs.
type sizelessFS struct{ vfs.FS }

func (sizelessFS) Usage(string) (vfs.Usage, error) { return vfs.Usage{}, nil }

func TestVolumeWithoutASizeIsNotFull(t *testing.T) {
	w := newWorld(t, "/data")
	w.o.FS, w.o.DiskPercent = sizelessFS{w.fs}, 85
	w.watermarks()
	m := must.Get(OpenManager(w.o))
	w.manager = m
	defer m.Abort()
	must.Succeed(t, m.LoadLogs(t.Context(), w.owner, nil))
	l := created(t, m, "a")
	fill(t, l, 20)
	fill(t, l, 20)
	m.fakeWatermarks()
	m.retention.enforceDiskPercent(t.Context())
	if l.StartOffset() != 0 {
		t.Errorf("retention.disk.percent deleted up to offset %d", l.StartOffset())
	}
	w.wantSaid("reports no size")
	must.Succeed(t, storage.CheckRoom(l, l.Size()))
}

func TestATopicRecreatedInAnotherDirectoryHasLostNothing(t *testing.T) {
	w := newWorld(t, "/a", "/b")
	w.watermarks()
	m := w.start()
	other := w.create(m, "other", 0)
	old := w.create(m, "t", 0)
	w.append(old, 5)
	m.fakeWatermarks()
	must.Succeed(t, m.writeHighWatermarks(m.dirs[1]), m.DeleteLog(other.Partition()), m.DeleteLog(old.Partition()))
	if l := w.create(m, "t", 0); path.Dir(l.Dir()) != "/a" {
		t.Fatalf("the new log is in %s", l.Dir())
	}
	m.Abort()
	if stored := w.offsets("/b/replication-offset-checkpoint")[old.Partition()]; stored == 0 {
		t.Fatal("the other directory has no high watermark of the old log")
	}
	if loss := w.start().Shortfall(old.Partition()); loss.HighWatermark > 0 {
		t.Errorf("an election would take the new log for a short one: %+v", loss)
	}
	for _, e := range w.events {
		if e.Kind == storage.EventLogShorter {
			t.Errorf("a loss is reported: %s", e.Cause)
		}
	}
}

// expectStart has the metadata say where the logs start.
func (w *world) expectStart(start Offset) {
	w.owner.Expected = func(TopicPartition, kmeta.UUID) *logfile.Expected {
		return &logfile.Expected{LogLimits: storage.Limits{Start: start}}
	}
}

func TestCompactedLogKeepsItsStartWithoutItsFirstSegment(t *testing.T) {
	w := newWorld(t, "/a")
	m := w.start()
	l := w.create(m, "t", 0)
	for range 3 {
		w.append(l, 3)
		must.Succeed(t, l.Roll())
	}
	must.Get(l.DeleteRecords(3))
	must.Get(l.DeleteOldSegments(9))
	w.close(m, 1)

	w.owner.ConfigFor = func(string) storage.Config {
		config := storage.DefaultConfig()
		config.Compact, config.Delete = true, true
		return config
	}
	w.expectStart(3)
	w.close(w.start(), 2)
	must.Succeed(t, w.fs.Remove("/a/t-0/"+logfile.SegmentList), w.fs.Remove("/a/t-0/"+logfile.Name(3, logfile.LogSuffix)))
	if l = w.start().Log(l.Partition()); l.Whole() || l.StartOffset() != 3 {
		t.Errorf("whole %v, and the log starts at %d: want a damaged log that starts at 3", l.Whole(), l.StartOffset())
	}
}

func TestMovedPartitionKeepsItsLogStart(t *testing.T) {
	w := newWorld(t, "/a", "/b")
	m := w.start()
	w.create(m, "t", 0)
	l := w.create(m, "t", 1)
	if path.Dir(l.Dir()) != "/b" {
		t.Fatalf("the second log is in %s", l.Dir())
	}
	for range 10 {
		w.append(l, 1)
	}
	must.Get(l.DeleteRecords(6))
	w.close(m, 1)

	must.Succeed(t, w.fs.Rename("/b/t-1", "/a/t-1"), w.fs.SyncDir("/a"), w.fs.RemoveAll("/b"))
	w.o.Dirs = []string{"/a"}
	w.expectStart(6)
	for _, when := range []string{"the move", "a kill"} {
		m = w.start()
		if start := m.Log(l.Partition()).StartOffset(); start != 6 {
			t.Errorf("after %s, the log starts at %d, want 6", when, start)
		}
		m.Abort()
	}
}

func TestANewLogGoesToItsPreferredDirectory(t *testing.T) {
	w := newWorld(t, "/a", "/b")
	m := w.start()
	for i, want := range []string{"/b", "/b", "/a"} {
		m.Prefer(TopicPartition{Topic: "t", Partition: int32(i)}, "/b")
		if want == "/a" {
			m.Cordon([]string{"/b"})
		}
		if l := w.create(m, "t", int32(i)); path.Dir(l.Dir()) != want {
			t.Errorf("the log is %s, want it in %s", l.Dir(), want)
		}
	}
}
