package cleaner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/storage"
)

// Why a log is cleaned or not, by its state alone.
func TestPlanClean(t *testing.T) {
	cfg := storage.DefaultConfig()
	cfg.Compact, cfg.Delete = true, false
	now := 1000 * testHour
	base := func() logView {
		c := cfg
		return logView{checkpoint: -1, end: 40, stable: 40, cfg: &c, segments: []segmentView{
			{0, 100, now - 30*testHour, now - 40*testHour}, {10, 100, now - 20*testHour, now - 25*testHour}, {20, 100, now - 3*testHour, now - 10*testHour}, {30, 100, 0, 0}}}
	}
	for _, c := range []struct {
		name        string
		set         func(v *logView)
		first, last Offset
		due         bool
		says        string
	}{
		{"never cleaned", func(*logView) {}, 0, 30, true, "ratio 1.000 is above"},
		{"half clean", func(v *logView) { v.checkpoint = 20 }, 20, 30, false, "0.333 is not above"},
		{"all clean", func(v *logView) { v.checkpoint = 30 }, 30, 30, false, "the active segment begins at 30"},
		{"in mid segment", func(v *logView) { v.checkpoint = 15; v.cfg.MinCleanableDirtyRatio = 0.49 }, 15, 30, true, "0.500 is above"},
		{"a transaction is open", func(v *logView) { v.stable = 25 }, 0, 20, true, "above"},
		{"too young", func(v *logView) { v.cfg.MinCompactionLagMs = 25 * testHour }, 0, 10, true, "above"},
		{"all too young", func(v *logView) { v.cfg.MinCompactionLagMs = 100 * testHour }, 0, 0, false, "min.compaction.lag.ms"},
		{"must", func(v *logView) { v.checkpoint = 20; v.cfg.MaxCompactionLagMs = 5 * testHour }, 20, 30, true, "max.compaction.lag.ms"},
		{"not yet", func(v *logView) { v.checkpoint = 20; v.cfg.MaxCompactionLagMs = 15 * testHour }, 20, 30, false, "not above"},
		{"a checkpoint beyond the end", func(v *logView) { v.checkpoint = 41 }, 0, 30, true, "above"},
		{"a checkpoint below the start", func(v *logView) { v.checkpoint, v.start = 5, 10 }, 10, 30, true, "above"},
		{"not compacted", func(v *logView) { v.cfg.Compact = false }, 0, 0, false, "cleanup.policy"},
	} {
		v := base()
		c.set(&v)
		p := planClean(now, v)
		if got := fmt.Sprint(p.First, p.Limit, p.Due); got != fmt.Sprint(c.first, c.last, c.due) || !strings.Contains(p.Why, c.says) {
			t.Errorf("%s: %s (%s), want %d %d %v, %s", c.name, got, p.Why, c.first, c.last, c.due, c.says)
		}
	}
}

const testHour = int64(3600_000)
