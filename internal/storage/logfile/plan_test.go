package logfile

import (
	"fmt"
	"io/fs"
	"testing"
)

// Each case changes a sound log with the listed segments 10 and 20, and the active segment 30.
func TestPlan(t *testing.T) {
	type log struct {
		Inventory
		Expected
	}
	loseList := func(l *log) { l.HasList, l.Segments[0].Listed, l.Segments[1].Listed = false, nil, nil }
	loseMiddle := func(l *log) { loseList(l); l.Segments = append(l.Segments[:1], l.Segments[2]) }
	loseFirst := func(l *log) { loseList(l); l.Segments = l.Segments[1:] }
	for name, c := range map[string]struct {
		change            func(*log)
		replicated, alone string
	}{
		"sound":                     {func(*log) {}, "10 20 30", "10 20 30"},
		"no list":                   {loseList, "10 20 30", "10 20 30"},
		"missing":                   {func(l *log) { l.Segments[1].Missing = true }, "10 20d+ 30", "10 20d+ 30"},
		"missing below the start":   {func(l *log) { l.Segments[0].Missing, l.Start = true, 20 }, "20 30", "20 30"},
		"missing active":            {func(l *log) { l.Segments = l.Segments[:2] }, "10 20 30+", "10 20 30+"},
		"longer":                    {func(l *log) { l.Segments[0].Size++ }, "10d 20 30", "10d 20 30"},
		"longer and purged":         {func(l *log) { l.Segments[0].Size, l.PurgedTo = 200, 25 }, "10u 20 30", "10d 20 30"},
		"another first batch":       {func(l *log) { l.Segments[1].FirstCRC++ }, "10 20u 30", "10 20u 30"},
		"a shorter foreign file":    {func(l *log) { l.Segments[1].FirstCRC, l.Segments[1].Size = 8, 50 }, "10 20u+ 30", "10 20u+ 30"},
		"list of another partition": {func(l *log) { l.List.Partition++ }, "10u 20u 30u", "10u 20u 30u"},
		"list of another topic":     {func(l *log) { l.List.Topic, l.TopicID[15] = 1, 2 }, "10u 20u 30u", "10u 20u 30u"},
		"list of this topic":        {func(l *log) { l.List.Topic, l.TopicID[15] = 2, 2 }, "10 20 30", "10 20 30"},
		"list of 0.6.0":             {func(l *log) { l.TopicID[15] = 2 }, "10 20 30", "10 20 30"},
		"was tiered":                {func(l *log) { l.Start, l.List.Tiered = 0, true }, "10 20 30", "10 20 30"},
		"was tiered under 0.6.0":    {func(l *log) { l.Start, l.LeftRemote = 0, true }, "10 20 30", "10 20 30"},
		"unreadable":                {func(l *log) { l.Segments[1].Unreadable = fs.ErrPermission }, "10 20d 30", "10 20 30"},
		"no list, purged":           {func(l *log) { loseList(l); l.PurgedTo = 25 }, "10u 20 30", "10 20 30"},
		"crash in a compaction":     {func(l *log) { loseMiddle(l); l.Segments[0].Replacing = true }, "10 30", "10 30"},
		"crash in a roll":           {func(l *log) { loseMiddle(l); l.Segments[0].Unsynced = true }, "10 30", "10 30"},
		"a hole":                    {loseMiddle, "10s 30", "10s 30"},
		"a hole or a compaction":    {func(l *log) { loseMiddle(l); l.CompactedTo = 30 }, "10u 30", "10 30"},
		"an older list":             {func(l *log) { l.Segments[2].Base = 40 }, "10 20s 40", "10 20s 40"},
		"an older list, compacted":  {func(l *log) { l.Segments[2].Base, l.CompactedTo = 40, 40 }, "10 20u 40", "10 20s 40"},
		"no beginning":              {loseFirst, "0s+ 20 30", "0s+ 20 30"},
		"tiered":                    {func(l *log) { l.Start, l.Tiered = 0, true }, "10 20 30", "10 20 30"},
		"tiered, no list":           {func(l *log) { loseFirst(l); l.Tiered = true }, "20u 30", "20 30"},
	} {
		for replicated, want := range map[bool]string{true: c.replicated, false: c.alone} {
			l := &log{Inventory{HasList: true}, Expected{Replicated: replicated}}
			l.Start = 10
			for _, base := range []Offset{10, 20} {
				listed := &ListedSegment{Base: base, End: base + 10, Size: 100, FirstCRC: 7}
				file := SegmentFile{Base: base, End: base + 10, Size: 100, FirstCRC: 7, KnownCRC: 7, Listed: listed}
				l.Segments = append(l.Segments, file)
			}
			l.Segments = append(l.Segments, SegmentFile{Base: 30})
			c.change(l)
			got := ""
			for _, v := range l.Plan(&l.Expected) {
				got += fmt.Sprintf(" %d%s", v.Base, map[Health]string{Damaged: "d", Skipped: "s", Unproven: "u"}[v.Health])
				if v.Fill {
					got += "+"
				}
			}
			if got[1:] != want {
				t.Errorf("%s, replicated %v: %s, want %s", name, replicated, got, want)
			}
		}
	}
}
