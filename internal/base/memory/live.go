package memory

import (
	"runtime"
	"runtime/metrics"
	"time"

	"golang.org/x/time/rate"
)

// Live returns the bytes that the last garbage collection has found in use.
func Live() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// remeasure paces the collections of an exhausted process. An idle one would notice freed memory only after two minutes.
var remeasure = rate.Sometimes{Interval: 10 * time.Second}

// Exhausted reports whether more stored state could get the process killed. keeps I8
func Exhausted() bool {
	exhausted := Live() > current().hardLimit/5*4
	if exhausted {
		remeasure.Do(func() { go runtime.GC() })
	}
	return exhausted
}
