package tiered

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// addSeconds appends a batch of two records for each second of a minute, and uploads them. Offset n is n/2 seconds younger
// than offset 0, and the last batch claims a time next year.
func (b *broker) addSeconds() {
	b.configure(func(c *storage.Config) { c.LocalRetentionBytes = 0 })
	for i := range 60 {
		time.Sleep(time.Second)
		batch, now := record.NewBuilder(), time.Now().UnixMilli()
		batch.Add(record.Record{Timestamp: now - 500, Value: make([]byte, 100)})
		batch.Add(record.Record{Timestamp: now + int64(i/59)<<35, Value: make([]byte, 100)})
		p, err := batch.Batch(nil)
		must(b, err)
		b.add(p, storage.FromClient)
	}
	must(b, b.log.Roll(), b.work())
	if b.log.StartOffset() != 0 || b.log.FirstBaseOffset() != 120 {
		b.Fatalf("the log starts at %d, and locally at %d", b.log.StartOffset(), b.log.FirstBaseOffset())
	}
}

func TestExactRetentionOfRemoteRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		b := w.newBroker(t)
		b.configure(func(c *storage.Config) { c.RetentionExact, c.RetentionMs = true, 100_000 })
		b.addSeconds()
		time.Sleep(40*time.Second + 250*time.Millisecond)
		for want := storage.Offset(0); want <= 120; want++ {
			if must(t, b.work()); b.log.StartOffset() != want {
				t.Fatalf("the log starts at %d, want %d", b.log.StartOffset(), want)
			}
			for _, s := range b.catalog.segments(b.namedPartition, func(s segment) bool { return s.Base < want-20 }) {
				t.Fatalf("the store has offset %d, which expired over 10 s before offset %d", s.Base, want)
			}
			time.Sleep(500 * time.Millisecond)
		}
		if len(w.objects) != 0 {
			t.Errorf("%d objects are left", len(w.objects))
		}
	})
}

func TestHoldOfRemoteRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newWorld().newBroker(t)
		rule := hold.Rule{Groups: "g", MaxMs: 200_000, MaxBytes: -1, Offsets: new(hold.Offsets)}
		leading := map[*storage.Log][]hold.GroupOffset{b.log: {{Group: "g", Committed: 50}}}
		b.configure(func(c *storage.Config) { c.RetentionMs, c.Floor = 1000, rule })
		b.addSeconds()
		b.diskFilling.Store(true)
		rule.Offsets.Set(leading)
		if must(t, b.work()); b.log.StartOffset() != 42 { // a segment has 14 records
			t.Fatalf("the log starts at %d, want the segment of offset 50", b.log.StartOffset())
		}
		time.Sleep(time.Hour)
		rule.Offsets.Set(nil)
		if must(t, b.work()); b.log.StartOffset() != 42 {
			t.Fatalf("a follower moved its start to %d", b.log.StartOffset())
		}
		rule.Offsets.Set(leading)
		if must(t, b.work()); b.log.StartOffset() != 118 {
			t.Fatalf("beyond the cap the log starts at %d, want the segment that is dated in the future", b.log.StartOffset())
		}
	})
}
