package seeds

import (
	"slices"
	"testing"
)

func TestFailedSeedsAreKept(t *testing.T) {
	plan := Plan{Default: 1, CI: 2, Long: 4, Failed: []uint64{70, 1}}
	for size, want := range map[string][]uint64{"": {0}, "ci": {0, 1, 70}, "1": {0, 1, 2, 3, 70}} {
		t.Setenv("QUIRE_TEST_LONG", size)
		if got := plan.List(); !slices.Equal(got, want) {
			t.Errorf("size %q: seeds %v, want %v", size, got, want)
		}
	}
}

// A recorder stands in for the test that a Tally fails.
type recorder struct {
	testing.TB
	end    func()
	failed bool
}

func (r *recorder) Cleanup(f func()) { r.end = f }
func (r *recorder) Error(...any)     { r.failed = true }
func (r *recorder) Failed() bool     { return r.failed }

func TestBounds(t *testing.T) {
	for name, c := range map[string]struct {
		bounds           Bounds
		count, histories int
		fails            bool
	}{
		"never reached":            {Bounds{"x": AtLeast(0.5)}, 0, 6, true},
		"too few seeds to tell":    {Bounds{"x": AtLeast(0.5)}, 0, 5, false},
		"seldom reached":           {Bounds{"x": AtLeast(0.5)}, 1, 20, true},
		"at the floor":             {Bounds{"x": AtLeast(0.5)}, 50_000, 100_000, false},
		"below the floor":          {Bounds{"x": AtLeast(0.5)}, 49_000, 100_000, true},
		"always excused":           {Bounds{"x": AtMost(0.01)}, 3, 3, true},
		"excused by chance":        {Bounds{"x": AtMost(0.01)}, 1, 3, false},
		"never excused":            {Bounds{"x": AtMost(0.01)}, 0, 10_000, false},
		"above the ceiling":        {Bounds{"x": AtMost(0.01)}, 150, 10_000, true},
		"a single seed":            {Bounds{"x": AtMost(1e-6)}, 1, 1, false},
		"no bound":                 {nil, 1, 10, true},
		"a bound that cannot fail": {Bounds{"x": AtLeast(0)}, 1, 10, true},
	} {
		r := &recorder{TB: t}
		tally := NewTally(r, c.bounds)
		for i := range c.histories {
			tally.Add(map[string]bool{"x": i < c.count})
		}
		if r.end(); r.failed != c.fails {
			t.Errorf("%s: failed is %v: %q", name, r.failed, tally.violations())
		}
	}
}
