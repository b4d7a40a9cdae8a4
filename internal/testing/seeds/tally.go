package seeds

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
)

// A Bound limits the share of histories in which something happens. The share lies strictly between 0 and 1.
type Bound struct {
	share   float64
	ceiling bool
}

// AtLeast is the floor of a situation that the test must reach. Take about half of the share that -v prints.
func AtLeast(share float64) Bound { return Bound{share: share} }

// AtMost is the ceiling of an exception that the test excuses. Take about twice the share that -v prints.
func AtMost(share float64) Bound { return Bound{share: share, ceiling: true} }

// Bounds has the bound of each situation and exception, by its name.
type Bounds map[string]Bound

// A Tally counts in how many histories each thing happened. It is not safe for concurrent use.
type Tally struct {
	bounds    Bounds
	histories int
	counts    map[string]int
}

// NewTally returns a Tally that logs and checks its counts when the test ends, unless the test has failed already.
func NewTally(t testing.TB, bounds Bounds) *Tally {
	tally := &Tally{bounds: bounds, counts: map[string]int{}}
	t.Cleanup(func() {
		if t.Failed() {
			return
		}
		for _, what := range slices.Sorted(maps.Keys(bounds)) {
			t.Logf("%6d of %d histories: %s", tally.counts[what], tally.histories, what)
		}
		for _, violation := range tally.violations() {
			t.Error("COVERAGE:", violation)
		}
	})
	return tally
}

// Add counts one history, and what happened in it.
func (t *Tally) Add(happened map[string]bool) {
	t.histories++
	for what, did := range happened {
		if did {
			t.counts[what]++
		}
	}
}

// chanceMin is the probability below which a count is not put down to chance, if the true share were exactly at its bound.
const chanceMin = 1e-4

// reachedFrom is the count, expected at its floor, from which a situation must happen at least once.
// It covers runs that are too short for chanceMin, and relies on a floor being about half of the true share.
const reachedFrom = 3

func (t *Tally) violations() (all []string) {
	for what := range t.counts {
		if _, ok := t.bounds[what]; !ok {
			all = append(all, fmt.Sprintf("%q has no floor or ceiling", what))
		}
	}
	for what, b := range t.bounds {
		n, count := t.histories, t.counts[what]
		switch {
		case b.share <= 0 || b.share >= 1:
			all = append(all, fmt.Sprintf("the bound of %q is not between 0 and 1", what))
		case n <= 1:
		case b.ceiling && chanceOfAtMost(n-count, n, 1-b.share) < chanceMin:
			all = append(all, fmt.Sprintf("%q happened in %d of %d histories, above its ceiling of %g", what, count, n, b.share))
		case !b.ceiling && count == 0 && b.share*float64(n) >= reachedFrom:
			all = append(all, fmt.Sprintf("%q happened in none of %d histories, and has a floor of %g", what, n, b.share))
		case !b.ceiling && chanceOfAtMost(count, n, b.share) < chanceMin:
			all = append(all, fmt.Sprintf("%q happened in %d of %d histories, below its floor of %g", what, count, n, b.share))
		}
	}
	slices.Sort(all)
	return all
}

// chanceOfAtMost returns the probability that at most k of n trials succeed, if each does with probability p.
func chanceOfAtMost(k, n int, p float64) (sum float64) {
	logOfTerm := float64(n) * math.Log1p(-p) // the term itself would underflow
	for i := range k + 1 {
		sum += math.Exp(logOfTerm)
		logOfTerm += math.Log(float64(n-i) / float64(i+1) * p / (1 - p))
	}
	return sum
}
