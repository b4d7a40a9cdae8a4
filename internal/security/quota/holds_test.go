package quota

import (
	"testing"
	"time"
)

func TestOnlyFrequentOrLongDelaysHoldAClientBack(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		wait, every, after time.Duration
		times              int
		held               bool
	}{
		"always":                       {s, s, 0, 10, true},
		"half of the time":             {s, 2 * s, 0, 10, true},
		"a tenth of the time":          {s, 10 * s, 0, 1000, false},
		"many connections wait as one": {s, 0, 0, 100, false},
		"one delay that lasts":         {10 * time.Minute, 0, 9 * time.Minute, 1, true},
		"the load has ended":           {s, s, 45 * s, 1000, false},
	} {
		var b backlog
		now := start
		for range c.times {
			now = now.Add(c.every)
			b.add(c.wait, 1, now)
		}
		if waited := b.at(now.Add(c.after)); (waited >= heldMin) != c.held {
			t.Errorf("%s: %v", name, waited)
		}
	}
}
