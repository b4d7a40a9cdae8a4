package memory

import (
	"fmt"
	"os"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// assumedLimit applies on a system that tells neither a limit nor its memory.
const assumedLimit = 8 << 30

// Limit returns the bytes that this process may use: Go's memory limit, or 90% of the memory of its cgroup or machine if that is less.
var Limit = sync.OnceValue(func() int64 { return min(debug.SetMemoryLimit(-1), hardLimit()) })

// hardLimit is Limit without Go's memory limit, which a process may exceed.
var hardLimit = sync.OnceValue(func() int64 {
	available := machineBytes()
	if limit, err := memlimit.FromCgroup(); err == nil && limit < uint64(available) {
		available = int64(limit)
	}
	return available / 10 * 9
})

func machineBytes() int64 {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return assumedLimit
	}
	var kib int64
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d", &kib); err != nil {
		return assumedLimit
	}
	return kib << 10
}
