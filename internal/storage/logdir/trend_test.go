package logdir

import (
	"testing"
	"time"
)

func TestABurstIsNoTrend(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		perMinute []int64
		want      bool
	}{
		"a new node beside a download": {[]int64{gib}, false},
		"a burst in a trickle":         {[]int64{1e6, 1e6, 1e6, 2 * gib, 2 * gib, 1e6, 1e6, 1e6, 1e6, 1e6}, false},
		"steady growth":                {[]int64{1e8, 1e8, 1e8, 1e8, 1e8}, true},
		"growth with deletions":        {[]int64{3e8, 3e8, -4e8, 3e8, 3e8, -4e8, 3e8, 3e8}, true},
		"it is full in minutes":        {[]int64{0, 0, 0, 0, 0, 0, 0, 0, 0, 7 * gib}, true},
	} {
		samples := []diskSample{{time.Unix(1e9, 0), 61 * gib}}
		for _, used := range c.perMinute {
			last := samples[len(samples)-1]
			samples = append(samples, diskSample{last.at.Add(time.Minute), last.usable - used})
		}
		if isTrend(samples) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
