package logdir

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func appendAt(t *testing.T, l *storage.Log, key string, ms int64) {
	t.Helper()
	b := record.NewBuilder()
	b.Add(record.Record{Timestamp: ms, Key: []byte(key), Value: []byte("v")})
	batch, err := b.Batch(nil)
	storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{LeaderEpoch: 1})))
}

func hasOnDisk(t *testing.T, w *world, l *storage.Log, text string) bool {
	for _, name := range storagetest.FileNames(w.fs, l.Dir()) {
		if strings.Contains(storagetest.Get(t, w.fs, l.Dir()+"/"+name), text) {
			return true
		}
	}
	return false
}

// The cleaner must not merge the first record into a segment with younger ones.
func TestExactRetentionOfACompactedTopic(t *testing.T) {
	w := cleaning(t, func(c *storage.Config) { c.Delete, c.RetentionExact, c.RetentionMs = true, true, 100_000 })
	w.bubble(func(t *testing.T) {
		w.watermarks()
		m := w.start()
		defer m.Abort()
		m.Start()
		l := created(t, m, "orders")
		appendAt(t, l, "first key", time.Now().UnixMilli())
		for range 11 {
			time.Sleep(10 * time.Second)
			fill(t, l, 9)
		}
		time.Sleep(2 * time.Second)
		if m.retention.apply(t.Context()); hasOnDisk(t, w, l, "first key") || !hasOnDisk(t, w, l, "k1") ||
			m.CleanerStatuses()[0].Err != nil {
			t.Errorf("the log starts at %d: %+v, %+v", l.StartOffset(), l.Segments(), m.CleanerStatuses())
		}
	})
}

func TestExactRetentionOfEarlierRecords(t *testing.T) {
	exact := false
	w := cleaning(t, func(c *storage.Config) { c.Delete, c.RetentionExact, c.RetentionMs = true, exact, 100_000 })
	w.bubble(func(t *testing.T) {
		w.watermarks()
		m := w.start()
		l, now := created(t, m, "plain"), time.Now().UnixMilli()
		appendAt(t, l, "expired", now-200_000)
		appendAt(t, l, "next day", now+24*testHour)
		storagetest.Must(t, m.Close(1))
		exact = true
		m = w.start()
		m.retention.apply(t.Context())
		m.Abort()
		m = w.start()
		defer m.Abort()
		if l = m.Log(l.Partition()); l.StartOffset() != 1 {
			t.Fatalf("after a kill the log starts at %d, want 1", l.StartOffset())
		}
		time.Sleep(100 * time.Second)
		if m.retention.apply(t.Context()); l.StartOffset() != 1 {
			t.Fatal("a record was deleted before retention.ms had passed since its append")
		}
		time.Sleep(6 * time.Second)
		m.retention.apply(t.Context())
		if time.Sleep(time.Millisecond); l.StartOffset() != 2 || hasOnDisk(t, w, l, "next day") {
			t.Errorf("a timestamp in the future keeps %+v", l.Segments())
		}
	})
}

func TestLoadingOldRecordsDoesNotRollForEachStep(t *testing.T) {
	w := cleaning(t, func(c *storage.Config) { c.Delete, c.RetentionExact, c.RetentionMs = true, true, 100_000 })
	w.bubble(func(t *testing.T) {
		m := w.start()
		defer m.Abort()
		l := created(t, m, "plain")
		for age := int64(5_000_000); age >= 0; age -= 10_000 {
			appendAt(t, l, "k", time.Now().UnixMilli()-age)
		}
		if n := len(l.Segments()); n != 12 {
			t.Errorf("%d segments, want one of expired records and one for each of the other 11", n)
		}
	})
}

// A floorAt keeps the records from an offset on, unless the disk is filling.
type floorAt Offset

type testFloor struct {
	from    Offset
	filling bool
}

func (f floorAt) FloorOf(_ *storage.Log, filling bool) storage.Floor {
	return testFloor{Offset(f), filling}
}

func (f testFloor) Keeps(end Offset, _, _ int64) (bool, string) {
	return end > f.from && !f.filling, "filling"
}

func (f testFloor) Overridden(end Offset, override string) string {
	return fmt.Sprintf("%s: offsets %d to %d", override, f.from, end-1)
}

func TestLowDiskOverridesAFloor(t *testing.T) {
	w := cleaning(t, func(c *storage.Config) {
		c.Delete, c.RetentionMs, c.Floor = true, 1000, floorAt(3)
	})
	w.o.Disk = DiskOptions{WatermarkBytes: 100_000, CheckMs: 1000}
	var events storage.EventRing
	w.o.Events = events.Add
	w.bubble(func(t *testing.T) {
		w.fs.SetCapacity(10_000_000)
		w.watermarks()
		m := w.start()
		defer m.Abort()
		l := created(t, m, "plain")
		fill(t, l, 10)
		time.Sleep(time.Minute)
		m.watchDisks(t.Context())
		if m.retention.apply(t.Context()); l.StartOffset() != 0 {
			t.Fatal("unread records were deleted")
		}
		defer fillDisk(t, w, 150_000).Close()
		m.watchDisks(t.Context())
		m.retention.overrideFloors(t.Context())
		got := events.Last(2, func(e *storage.Event) bool { return e.Kind == storage.EventHoldOverridden })
		want := "filling: offsets 3 to 9"
		if l.StartOffset() != 10 || m.DiskStates()[0].Full || len(got) != 1 || got[0].Cause != want {
			t.Errorf("the log starts at %d, with the events %v", l.StartOffset(), got)
		}
	})
}
