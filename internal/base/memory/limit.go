package memory

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// assumedLimit applies on a system that tells neither a limit nor its memory.
	assumedLimit = 8 << 30
	// defaultRatio is the part of its memory that a process plans with. The kernel needs the rest.
	defaultRatio = 0.9
	// followInterval is how often Follow reads the cgroup.
	followInterval = 2 * time.Second
)

// A reading is what the operating system says about this process.
type reading struct {
	hardLimit int64 // 90% of the memory of its cgroup or machine
	heapLimit int64 // the part of that memory that is meant for Go
	sockets   int64 // the buffers that count towards the limit, as they do in version 2 of cgroups
}

var (
	latest atomic.Pointer[reading]
	// goLimit is Go's memory limit before Follow changes it. A process may exceed it.
	goLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })
)

// MachineBytes returns the size of the machine's memory. A test may replace it before Follow.
var MachineBytes = memlimit.FromSystem

// Limit returns the bytes that this process may use: Go's memory limit, or 90% of the memory of its cgroup or machine if that is less.
func Limit() int64 { return min(goLimit(), current().hardLimit, current().heapLimit) }

func current() *reading {
	if latest.Load() == nil {
		r, _ := read(defaultRatio)
		latest.CompareAndSwap(nil, r)
	}
	return latest.Load()
}

// read is not complete if a file could not be read, as when the process is out of descriptors.
func read(ratio float64) (_ *reading, complete bool) {
	available := uint64(assumedLimit)
	if machine, err := MachineBytes(); err == nil {
		available = machine
	}
	limit, limitErr := memlimit.FromCgroup()
	if limitErr == nil {
		available = min(available, limit)
	} else if errors.Is(limitErr, memlimit.ErrNoLimit) {
		limitErr = nil
	}
	high, sockets, err := readUnifiedCgroup(os.DirFS("/"))
	bytes := min(int64(available), high)
	return &reading{bytes / 10 * 9, int64(float64(bytes) * ratio), sockets}, cmp.Or(limitErr, err) == nil
}

// Follow makes Limit follow a cgroup that is resized, until the process ends. Unless the environment forbids it, it also gives the garbage
// collector that limit, less what sockets hold. Only a program that owns its runtime calls it. After an error, the defaults apply.
func Follow() error {
	p, err := parsePolicy(os.Getenv("GOMEMLIMIT"), os.Getenv("AUTOMEMLIMIT"))
	goLimit() // before it changes
	first, _ := read(p.ratio)
	latest.Store(first)
	p.follow()
	return err
}

// A policy says whether the garbage collector gets a limit, and which part of the memory that is.
type policy struct {
	limitsGo bool
	ratio    float64
}

func parsePolicy(goMemLimit, autoMemLimit string) (policy, error) {
	p := policy{limitsGo: goMemLimit == "" && autoMemLimit != "off", ratio: defaultRatio}
	if !p.limitsGo || autoMemLimit == "" {
		return p, nil
	}
	if ratio, err := strconv.ParseFloat(autoMemLimit, 64); err == nil && ratio > 0 && ratio <= 1 {
		p.ratio = ratio
		return p, nil
	}
	return p, fmt.Errorf("AUTOMEMLIMIT=%s is ignored: it must be off, or above 0 and at most 1", autoMemLimit)
}

func (p policy) follow() {
	if r := current(); p.limitsGo {
		outsideHeap := max(r.sockets, Process().Fetches.Stats().Used)
		debug.SetMemoryLimit(r.heapLimit - min(outsideHeap, r.heapLimit/3))
	}
	time.AfterFunc(followInterval, func() {
		if r, complete := read(p.ratio); complete {
			latest.Store(r)
		}
		p.follow()
	})
}
