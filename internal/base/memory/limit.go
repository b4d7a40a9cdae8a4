package memory

import (
	"cmp"
	"errors"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// assumedLimit applies on a system that tells neither a limit nor its memory.
	assumedLimit = 8 << 30
	// followInterval is how often Follow reads the cgroup.
	followInterval = 2 * time.Second
)

// A reading is what the operating system says about this process.
type reading struct {
	hardLimit int64 // 90% of the memory of its cgroup or machine
	sockets   int64 // the buffers that count towards that, as they do in version 2 of cgroups
}

var (
	latest atomic.Pointer[reading]
	// goLimit is Go's memory limit before Follow changes it. A process may exceed it.
	goLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })
)

// Limit returns the bytes that this process may use: Go's memory limit, or 90% of the memory of its cgroup or machine if that is less.
func Limit() int64 { return min(goLimit(), current().hardLimit) }

func current() *reading {
	if latest.Load() == nil {
		r, _ := read()
		latest.CompareAndSwap(nil, r)
	}
	return latest.Load()
}

// read is not complete if a file could not be read, as when the process is out of descriptors.
func read() (_ *reading, complete bool) {
	available := uint64(assumedLimit)
	if machine, err := memlimit.FromSystem(); err == nil {
		available = machine
	}
	limit, limitErr := memlimit.FromCgroup()
	if limitErr == nil {
		available = min(available, limit)
	} else if errors.Is(limitErr, memlimit.ErrNoLimit) {
		limitErr = nil
	}
	high, sockets, err := readUnifiedCgroup(os.DirFS("/"))
	return &reading{min(int64(available), high) / 10 * 9, sockets}, cmp.Or(limitErr, err) == nil
}

// Follow makes Limit follow a cgroup that is resized, until the process ends. Unless GOMEMLIMIT is set, it also gives the garbage
// collector that limit, less what sockets hold. Only a program that owns its runtime calls it.
func Follow() {
	if r, complete := read(); complete {
		latest.Store(r)
	}
	if goLimit() == math.MaxInt64 {
		outsideHeap := max(current().sockets, Process().Fetches.Stats().Used)
		debug.SetMemoryLimit(Limit() - min(outsideHeap, Limit()/3))
	}
	time.AfterFunc(followInterval, Follow)
}
