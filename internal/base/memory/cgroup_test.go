package memory

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestTheLowestMemoryHighCounts(t *testing.T) {
	high, sockets, err := readUnifiedCgroup(fstest.MapFS{
		"proc/self/cgroup":                {Data: []byte("1:name=systemd:/x\n0::/a/b/c\n")},
		"sys/fs/cgroup/a/memory.high":     {Data: []byte("3000\n")},
		"sys/fs/cgroup/a/b/memory.high":   {Data: []byte("2000\n")},
		"sys/fs/cgroup/a/b/c/memory.high": {Data: []byte("max\n")},
		"sys/fs/cgroup/a/b/c/memory.stat": {Data: []byte("anon 1\nsock_throttled 2\nsock 300\n")},
	})
	if high != 2000 || sockets != 300 || err != nil {
		t.Errorf("got %d, %d, %v", high, sockets, err)
	}
	if high, sockets, err := readUnifiedCgroup(fstest.MapFS{}); high != math.MaxInt64 || sockets != 0 || err != nil {
		t.Errorf("without cgroups: %d, %d, %v", high, sockets, err)
	}
}
