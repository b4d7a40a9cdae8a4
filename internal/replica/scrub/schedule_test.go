package scrub

import (
	"slices"
	"testing"
	"time"
)

// keeps I3
func TestABurstOfISRChangesDelaysNoSalvage(t *testing.T) {
	for _, changes := range []int32{1, 10} {
		s := schedule{found: time.Unix(0, 0)}
		for epoch := range changes {
			if !s.isDue(s.found, epoch) {
				t.Fatalf("change %d does not end the pause", epoch)
			}
			s.failed(s.found, epoch)
		}
		var tried []int64
		for second := range int64(200) {
			if now := time.Unix(second, 0); s.isDue(now, changes-1) {
				s.failed(now, changes-1)
				tried = append(tried, second)
			}
		}
		if want := []int64{1, 3, 7, 10, 12, 16, 24, 40, 72, 132, 192}; !slices.Equal(tried, want) {
			t.Errorf("after %d changes, the repair is tried at the seconds %v, want %v", changes, tried, want)
		}
	}
}
