package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// headroomFull is the live heap up to which the heap may double between collections, as it does by default.
const headroomFull = 64 << 20

// gcPercent gives a larger heap that much headroom, and at least 40%. It is mostly partitions and caches, which do not turn into garbage.
func gcPercent(live uint64) int { return int(min(max(100*headroomFull/max(live, 1), 40), 100)) }

func init() {
	if os.Getenv("GOGC") == "" {
		afterCollection(100)
	}
}

// afterCollection applies gcPercent after each collection. percent is the value in effect.
func afterCollection(percent int) {
	runtime.AddCleanup(new([32]byte), func(percent int) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		if want := gcPercent(live[0].Value.Uint64()); want != percent {
			debug.SetGCPercent(want)
			percent = want
		}
		afterCollection(percent)
	}, percent)
}
