package inspect

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

const testHour = int64(3600_000)

func segmentsOf(bytes int64, times ...int64) (all []storage.SegmentInfo) {
	for i, ms := range times {
		all = append(all, storage.SegmentInfo{BaseOffset: Offset(i * 10), Bytes: bytes, LargestTimestamp: ms, Active: i == len(times)-1})
	}
	return all
}

// What keeps each segment, and when it goes.
func TestExplainRetention(t *testing.T) {
	now := 1000 * testHour
	for _, c := range []struct {
		name string
		set  func(s *retentionState)
		want []string // for each segment: "goes: …" or "kept: …", a part of what it says
	}{
		{"by age", func(s *retentionState) { s.cfg.RetentionMs = 10 * testHour },
			[]string{"goes: is 20h old", "kept: expires in 5h", "kept: expires in 10h"}},
		{"the future holds up what follows", func(s *retentionState) {
			s.cfg.RetentionMs = testHour
			s.segments[0].LargestTimestamp = now + 9*testHour
		},
			[]string{"kept: dated 9h ahead", "kept: an earlier segment is still retained", "kept: expires in 1h"}},
		{"by size", func(s *retentionState) { s.cfg.RetentionMs, s.cfg.RetentionBytes = -1, 150 },
			[]string{"goes: would still have that much", "kept: once the log has 50 B more", "kept: once the log has 50 B more"}},
		{"no limits", func(s *retentionState) { s.cfg.RetentionMs = -1 },
			[]string{"kept: no limit", "kept: no limit", "kept: no limit"}},
		{"compact", func(s *retentionState) { s.cfg.Delete, s.cfg.Compact = false, true },
			[]string{"kept: without delete", "kept: without delete", "kept: without delete"}},
		{"log start", func(s *retentionState) { s.cfg.Delete, s.start = false, 12 },
			[]string{"goes: below the log start offset 12", "kept: without delete", "kept: without delete"}},
		{"replicas", func(s *retentionState) { s.cfg.RetentionMs, s.hw = 0, 15 },
			[]string{"goes: is 20h old", "kept: the high watermark 15 is below its end 20", "kept: high watermark"}},
		{"all of it", func(s *retentionState) { s.cfg.RetentionMs = 0; s.now++ },
			[]string{"goes: 20h", "goes: 5h", "goes: an empty segment takes its place"}},
	} {
		s := retentionState{now: now, cfg: storage.DefaultConfig(), end: 25, hw: 25, checkMs: 300_000,
			segments: segmentsOf(100, now-20*testHour, now-5*testHour, now)}
		c.set(&s)
		r := explainRetention(s)
		for i, v := range r.Segments {
			got := "kept:"
			for _, k := range v.KeptBy {
				got += " " + k.Says
			}
			if v.DeletedBy != nil {
				got = "goes: " + v.DeletedBy.Says
			}
			kind, says, _ := strings.Cut(c.want[i], ": ")
			if !strings.HasPrefix(got, kind) || !strings.Contains(got, says) {
				t.Errorf("%s, segment %d: %q, want %q", c.name, i, got, c.want[i])
			}
		}
	}
}

// What explaining says goes is what the next pass takes, and nothing else, whatever the settings. In the bubble no time passes from
// the one to the other.
func TestExplainAgreesWithRetention(t *testing.T) { synctest.Test(t, testExplainAgreesWithRetention) }

func testExplainAgreesWithRetention(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{"some segments go and some stay": seeds.AtLeast(0.2)})
	for seed := range golden.Scale[int64](84, 200) {
		l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
		for i := range int64(40) {
			storagetest.Must(t, storagetest.ErrOf(l.Append(storagetest.Records(1+int((seed+i*i)%17), 10_010+10*i), storage.AppendOptions{})))
		}
		n := int64(len(l.Segments()))
		c := l.Config()
		c.Delete, c.Compact = seed%4 != 0, false
		c.RetentionBytes = seed%7*500 - 500
		now := time.Now().UnixMilli()
		c.RetentionMs = []int64{-1, 0, now - 10_100, now - 10_050}[seed%4]
		l.SetConfig(c)
		hw := l.EndOffset() - Offset(seed%3*10)
		if _, err := l.DeleteRecords(Offset(seed % 11)); err != nil {
			t.Fatal(err)
		}
		r := explainRetention(retentionState{now: now, cfg: c, start: l.StartOffset(), end: l.EndOffset(), hw: hw, segments: l.Segments()})
		want := 0
		for _, s := range r.Segments {
			if s.DeletedBy != nil {
				want++
			}
		}
		got, err := l.DeleteOldSegments(hw)
		if err != nil {
			t.Fatal(err)
		}
		tally.Add(map[string]bool{"some segments go and some stay": got > 0 && int64(got) < n})
		if got != want {
			t.Errorf("seed %d: %d of %d segments went, explained were %d (%+v)", seed, got, n, want, c)
		}
		l.Abandon()
	}
}

func TestAgeBounds(t *testing.T) {
	c := storage.DefaultConfig()
	c.RetentionMs, c.SegmentMs = 600_000, 600_000
	b := ageBounds(&c, 300_000)
	if b.Least != 600_000 || b.Most != 1_500_000 || !strings.Contains(b.Says, "at least 10m (retention.ms) and is deleted after at most 25m") {
		t.Errorf("%+v", b)
	}
	c.RetentionMs = -1
	if b := ageBounds(&c, 1); b.Least != -1 || b.Most != -1 {
		t.Errorf("%+v", b)
	}
}
