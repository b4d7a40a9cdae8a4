package timing

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestNodesWithRoundIDsTickApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, interval := range []time.Duration{50 * time.Millisecond, 100 * time.Millisecond, 200 * time.Millisecond} {
			for _, step := range []int32{1, 2, 10, 20, 100, 200, 1000, 2000} {
				apart := (UntilTick(1, interval) - UntilTick(1+step, interval)).Abs()
				if apart = min(apart, interval-apart); apart < 5*time.Millisecond {
					t.Errorf("every %v, nodes 1 and %d tick %v apart", interval, 1+step, apart)
				}
			}
		}
	})
}
