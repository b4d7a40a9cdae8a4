package replica

import (
	"sync/atomic"
	"time"
)

// An append may take appendTimeMax, and appendByteTime for each byte, so that a disk that is only full of writes stays within that.
const appendTimeMax, appendByteTime = 10 * time.Millisecond, time.Microsecond

// slowAppends notices that a slow disk keeps the broker in its appends. No record then waits for long, because the producers have only
// a few requests in flight, and their other records queue where no broker sees them.
type slowAppends struct {
	timing atomic.Bool  // appends are timed only while the disk is slow
	excess atomic.Int64 // what they have taken beyond their allowance since the last check; can be negative
	checks int          // how many in a row have found them slow; belongs to checkPartitions
}

// begin returns the zero time unless appends are timed.
func (a *slowAppends) begin() (began time.Time) {
	if a.timing.Load() {
		began = time.Now()
	}
	return began
}

func (a *slowAppends) end(began time.Time, bytes int) {
	if !began.IsZero() && bytes > 0 {
		a.excess.Add(int64(time.Since(began) - appendTimeMax - time.Duration(bytes)*appendByteTime))
	}
}

// check reports whether slow appends have filled half of the time, for stallHarms.
func (a *slowAppends) check(slowDisk bool) bool {
	a.timing.Store(slowDisk)
	if a.checks++; time.Duration(a.excess.Swap(0)) < isrCheckInterval/2 {
		a.checks = 0
	}
	return time.Duration(a.checks)*isrCheckInterval >= stallHarms
}
