package tiered

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
)

// cacheBytesKey is the setting that bounds the block cache.
const cacheBytesKey = "remote.log.cache.bytes"

// defaultCacheBytes is a quarter of the memory that this process may use, and at most 1 GiB.
var defaultCacheBytes = sync.OnceValue(func() int64 {
	memory := min(4<<30, debug.SetMemoryLimit(-1))
	limits := []struct {
		file, format string
		unit         int64
	}{
		{"/proc/meminfo", "MemTotal: %d", 1024},
		{"/sys/fs/cgroup/memory.max", "%d", 1},
		{"/sys/fs/cgroup/memory/memory.limit_in_bytes", "%d", 1},
	}
	for _, limit := range limits {
		var n int64
		// A system has only some of these files, and memory.max may say "max".
		if text, err := os.ReadFile(limit.file); err == nil {
			if _, err := fmt.Fscanf(strings.NewReader(string(text)), limit.format, &n); err == nil {
				memory = min(memory, n*limit.unit)
			}
		}
	}
	return memory / 4
})

// cacheBytes returns the capacity of the block cache for a value of cacheBytesKey. A negative value means the default.
func cacheBytes(setting int64) int64 {
	if setting < 0 {
		setting = defaultCacheBytes()
	}
	return max(setting, blockCacheBytesMin)
}
