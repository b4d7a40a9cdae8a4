package tiered

import "github.com/quire-log/quire/internal/base/memory"

// cacheBytesKey is the setting that bounds the block cache.
const cacheBytesKey = "remote.log.cache.bytes"

// defaultCacheBytes is a quarter of the memory that this process may use, and at most 1 GiB.
func defaultCacheBytes() int64 { return min(1<<30, memory.Limit()/4) }

// cacheBytes returns the capacity of the block cache for a value of cacheBytesKey. A negative value means the default.
func cacheBytes(setting int64) int64 {
	if setting < 0 {
		setting = defaultCacheBytes()
	}
	return max(setting, blockCacheBytesMin)
}
