package findings

import (
	"strings"
	"testing"
	"time"
)

func TestAClockThatAgreesWithNoMajorityIsWrong(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		ahead []time.Duration // from node 1 on
		want  []string
	}{
		{[]time.Duration{0}, nil},
		{[]time.Duration{0, 2 * s, -2 * s}, nil},
		{[]time.Duration{0, 0, 30 * s}, []string{"node 3 is 30s ahead of that of 2 other nodes"}},
		{[]time.Duration{0, 30 * s, 30 * s, 30 * s}, []string{"node 1 is 30s behind that of 3 other nodes"}},
		{[]time.Duration{0, 30 * s}, []string{"node 1 is 30s behind", "node 2 is 30s ahead"}},
		{[]time.Duration{0, 0, 0, 30 * s, -30 * s}, []string{"node 4 is 30s ahead", "node 5 is 30s behind"}},
	} {
		ahead := map[int32]time.Duration{}
		for i, d := range c.ahead {
			ahead[int32(i+1)] = d
		}
		got := Clocks(ahead)
		if len(got) != len(c.want) {
			t.Fatalf("%v: %+v", c.ahead, got)
		}
		for i, f := range got {
			if !strings.Contains(f.Text, c.want[i]) {
				t.Errorf("%v: got %q, want %q", c.ahead, f.Text, c.want[i])
			}
		}
	}
}

func TestLiveHeap(t *testing.T) {
	if below, above := LiveHeap(1, 700<<20, 1<<30, false), LiveHeap(1, 800<<20, 1<<30, false); len(below) != 0 || len(above) != 1 {
		t.Error(below, above)
	}
}
