package sharefetch

import (
	"math"
	"testing"
	"time"
)

func TestLookBack(t *testing.T) {
	for reset, want := range map[string]time.Duration{
		"earliest":                     math.MaxInt64,
		"by_duration:p2d":              48 * time.Hour,
		"by_duration:pt0s":             0,
		"by_duration:p1dt1h2m3.5s":     25*time.Hour + 123500*time.Millisecond,
		"by_duration:p99999999999d":    math.MaxInt64,
		"by_duration:p60000dt2000000h": math.MaxInt64,
	} {
		if got, past := lookBack(reset); got != want || !past {
			t.Errorf("%s: %v, want %v", reset, got, want)
		}
	}
	if _, past := lookBack("latest"); past {
		t.Error("latest starts in the past")
	}
}
