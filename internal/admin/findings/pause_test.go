package findings

import (
	"testing"
	"time"
)

func TestOnlyRepeatedPausesAreReported(t *testing.T) {
	now := time.Unix(1e9, 0)
	for every, want := range map[time.Duration]int{3 * time.Second: 1, 20 * time.Second: 0} {
		var all []Pause
		for i := range time.Duration(20) {
			all = append(all, Pause{now.Add(-i * every), time.Second})
		}
		if got := Pauses(1, all, now); len(got) != want {
			t.Errorf("every %v: %+v", every, got)
		}
	}
}
