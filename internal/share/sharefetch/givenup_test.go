package sharefetch

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestGivenUpRecordsAreCountedForADay(t *testing.T) {
	var tally givenUpTally
	now := time.Unix(1e9, 0)
	tally.add(now, GivenUp{Group: "g", Records: 2})
	tally.add(now.Add(time.Hour), GivenUp{Group: "g", Records: 1})
	if got := tally.recent(now.Add(givenUpKept)); !slices.Equal(got, []GivenUp{{"g", "", 3, now.Add(time.Hour)}}) {
		t.Errorf("within a day: %v", got)
	}
	for i := range 2 * givenUpMax {
		tally.add(now, GivenUp{Group: fmt.Sprint(i), Records: 1})
	}
	if within, after := tally.recent(now), tally.recent(now.Add(2*givenUpKept)); len(within) != givenUpMax || len(after) > 0 {
		t.Errorf("%d counts are kept, and %d after two days", len(within), len(after))
	}
}
