package golden

import (
	"testing"
	"time"
	"unsafe"
)

// StepWallClock returns what time.Now would have returned in place of now if the wall clock had been set by whole seconds.
// The monotonic reading stays. Package time has no way to make such a value, so this changes its representation.
func StepWallClock(t testing.TB, now time.Time, step time.Duration) time.Time {
	t.Helper()
	const nanosecondBits = 30
	stepped := now
	*(*int64)(unsafe.Pointer(&stepped)) += int64(step/time.Second) << nanosecondBits
	if stepped.Sub(now) != 0 || stepped.Round(0).Sub(now.Round(0)) != step {
		t.Fatalf("cannot step the wall clock of %v by %v", now, step)
	}
	return stepped
}
