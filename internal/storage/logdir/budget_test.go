package logdir

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
)

// The oldest segments of a disk go first, whosever they are, as many as the budget demands and no more; logs that do not delete give none.
func TestShedOldest(t *testing.T) {
	w := cleaning(t, nil)
	w.owner.ConfigFor = func(topic string) storage.Config {
		c := storage.DefaultConfig()
		c.RetentionMs, c.TimestampAfterMaxMs, c.FileDeleteDelayMs = -1, 1<<60, 0
		c.Delete, c.Compact = topic != "kept", topic == "kept"
		return c
	}
	w.o.Cleaner = cleaner.Settings{}
	w.bubble(func(t *testing.T) {
		w.watermarks()
		m := w.start()
		a, b, kept := created(t, m, "a"), created(t, m, "b"), created(t, m, "kept")
		for _, l := range []*storage.Log{kept, a, b, a, b, a} {
			fill(t, l, 20)
			time.Sleep(time.Minute)
		}
		m.fakeWatermarks()
		m.retention.enforceDiskPercent(t.Context())
		if n := len(a.Segments()) + len(b.Segments()); n != 7 {
			t.Fatalf("%d segments without a budget", n)
		}
		one := a.Segments()[0].Bytes
		over := a.Size() + b.Size() + kept.Size() - 3*one
		chosen := m.retention.chooseOldest(m.logsIn(nil, nil), 3*one)
		w.fs.SetCapacity(over * 2)
		m.SetDiskPercent(50)
		if n := chosen[m.logs[TopicPartition{Topic: "a", Partition: 0}]]; n != 2 {
			t.Errorf("%d of a chosen, want its first two", n)
		}
		m.retention.enforceDiskPercent(t.Context())
		if a.StartOffset() != 40 || b.StartOffset() != 20 || kept.StartOffset() != 0 {
			t.Errorf("log starts %d, %d, %d; want 40, 20, 0", a.StartOffset(), b.StartOffset(), kept.StartOffset())
		}
		m.retention.enforceDiskPercent(t.Context())
		if a.StartOffset() != 40 || b.StartOffset() != 20 {
			t.Error("within the budget, more went")
		}
		m.SetDiskPercent(0.001)
		m.retention.enforceDiskPercent(t.Context())
		if n := len(a.Segments()) + len(b.Segments()); n != 2 || kept.StartOffset() != 0 {
			t.Errorf("%d segments; want the active ones alone", n)
		}
		m.Abort()
	})
}

// fakeWatermarks hears all, as the loops do now and then.
func (m *Manager) fakeWatermarks() {
	for _, h := range m.logsIn(nil, nil) {
		m.refreshWatermark(h)
	}
}

func TestShedDoesNotCountOnSegmentsThatAreNotUploaded(t *testing.T) {
	w := cleaning(t, nil)
	w.owner.ConfigFor = func(topic string) storage.Config {
		c := storage.DefaultConfig()
		c.RetentionMs, c.LocalRetentionMs, c.LocalRetentionBytes, c.TimestampAfterMaxMs, c.Tiered = -1, -1, -1, 1<<60, topic == "tiered"
		return c
	}
	w.bubble(func(t *testing.T) {
		w.watermarks()
		m := w.start()
		defer m.Abort()
		for _, topic := range []string{"tiered", "local"} {
			fill(t, created(t, m, topic), 20)
			time.Sleep(time.Minute)
		}
		m.fakeWatermarks()
		if chosen := m.retention.chooseOldest(m.logsIn(nil, nil), 1); chosen[m.logs[TopicPartition{Topic: "local"}]] != 1 {
			t.Errorf("chose %v, want a segment of the local topic", chosen)
		}
	})
}

// Otherwise a crash would bring back the old start, and leave offsets after it that are in neither tier.
func TestTieredLogStartIsSavedBeforeSegmentsGo(t *testing.T) {
	w := cleaning(t, nil)
	w.owner.ConfigFor = func(string) storage.Config {
		c := storage.DefaultConfig()
		c.RetentionMs, c.LocalRetentionMs, c.LocalRetentionBytes, c.Tiered = -1, -1, -1, true
		return c
	}
	w.bubble(func(t *testing.T) {
		w.watermarks()
		m := w.start()
		l := created(t, m, "t")
		fill(t, l, 20)
		if _, err := l.DeleteRecords(20); err != nil {
			t.Fatal(err)
		}
		m.retention.apply(t.Context())
		m.Abort()
		m = w.start()
		defer m.Abort()
		if l = m.Log(l.Partition()); l.FirstBaseOffset() != 20 || l.StartOffset() != 20 {
			t.Errorf("the log starts at %d, and its segments at %d", l.StartOffset(), l.FirstBaseOffset())
		}
	})
}

// A measuredFS reports the usage that a test gives it.
type measuredFS struct {
	vfs.FS
	usage vfs.Usage
}

func (f *measuredFS) Usage(string) (vfs.Usage, error) { return f.usage, nil }

func TestTheFileSystemBeneathAnUnmountedVolumeIsNotMeasured(t *testing.T) {
	w := cleaning(t, func(c *storage.Config) { c.Delete, c.RetentionMs = true, -1 })
	w.o.Disk.WatermarkBytes = 1000
	w.bubble(func(t *testing.T) {
		w.watermarks()
		m := w.start()
		defer m.Abort()
		d := m.dirs[0]
		disk := &measuredFS{d.fs, vfs.Usage{Total: 1 << 30, Usable: 1 << 29, Volume: 1}}
		d.fs = disk
		l := created(t, m, "a")
		fill(t, l, 20)
		m.fakeWatermarks()
		m.SetDiskPercent(50)
		m.watchDisks(t.Context())
		for _, volume := range []uint64{2, 1} {
			disk.usage = vfs.Usage{Total: 100, Volume: volume}
			m.watchDisks(t.Context())
			m.retention.enforceDiskPercent(t.Context())
			if own := volume == 1; (l.StartOffset() > 0) != own || l.DiskFilling() != own {
				t.Errorf("volume %d: the log starts at %d; the disk is filling: %v", volume, l.StartOffset(), l.DiskFilling())
			}
		}
	})
}
