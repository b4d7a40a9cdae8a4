package memory

import "runtime/metrics"

// Live returns the bytes that the last garbage collection has found in use.
func Live() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// Exhausted reports whether more stored state could get the process killed. keeps I8
func Exhausted() bool { return Live() > hardLimit()/5*4 }
