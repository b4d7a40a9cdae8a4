package memory

import (
	"runtime"
	"runtime/debug"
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

// MakeRoom collects garbage if allocating a huge buffer could otherwise exceed the limit. Go starts a collection only after such an
// allocation, and the kernel would not wait for its end.
func MakeRoom(bytes int) {
	limit := current().hardLimit
	if int64(bytes) < limit/16 {
		return
	}
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(sample)
	if held := int64(sample[0].Value.Uint64() - sample[1].Value.Uint64()); held+int64(bytes) > limit/4*3 {
		debug.FreeOSMemory()
	}
}
