package liveness

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestClocksIgnoreOneClockThatIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clocks
		shows := func(node string, offset time.Duration) { c.observe(node, time.Now().Add(offset).UnixMilli()) }
		expect := func(why string, want time.Duration) {
			t.Helper()
			if got := time.Until(c.Now()); got != want {
				t.Errorf("%s: the time is %v from this node's, want %v", why, got, want)
			}
		}
		expect("alone", 0)
		shows("a", -time.Hour)
		shows("b", -2*time.Hour)
		expect("ahead of both", -time.Hour)
		time.Sleep(time.Hour)
		expect("ahead of both, which are silent now", -time.Hour)
		shows("a", -time.Hour)
		shows("b", -10*time.Millisecond)
		expect("another clock is behind", 0)
		shows("b", time.Hour)
		expect("another clock is ahead", 0)
		time.Sleep(2 * readingAgeMax)
		shows("a", -time.Hour)
		expect("that node is gone", -time.Hour)
	})
}
