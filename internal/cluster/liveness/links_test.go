package liveness

import (
	"testing"
	"time"
)

func TestANewRouteIsDistanceAndANewQueueIsNot(t *testing.T) {
	const ms = time.Millisecond
	for want, took := range map[time.Duration][]time.Duration{
		80 * ms:  {ms, ms, 90 * ms, 80 * ms, 300 * ms},
		300 * ms: {300 * ms},
		ms:       {ms, ms, 200 * ms, 400 * ms, 300 * ms},
	} {
		if got := distance(took); got != want {
			t.Errorf("%v after %v, want %v", got, took, want)
		}
	}
}
