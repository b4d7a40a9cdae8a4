package vfs

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// callsMax bounds the writes that wait in the kernel for one disk, and separately its fsyncs and queued reads. Each holds a thread.
const callsMax = 32

// A Disk bounds the calls that change the files below one directory, and knows how they fare. keeps I5
type Disk struct {
	dir                    string
	writes, syncs, queries calls
	readSlots              chan struct{} // see View.Queued
	sharesSyncs            atomic.Bool   // see Watched.ShareSyncs
	refusal                atomic.Pointer[Refusal]
	probe                  atomic.Pointer[probeState] // nil after a quick probe
	probeLagged            atomic.Bool
	usage                  usageQuery
	pacer                  Pacer
}

// A Refusal is a write that failed for lack of space, inodes or quota.
type Refusal struct {
	Err error
	At  time.Time
}

const (
	// laggingCall is the duration from which a write, or an fsync of one byte, holds up a cluster whose other disks are quick.
	laggingCall = 500 * time.Millisecond
	// slowCall is the duration from which a write, or an fsync of one byte, is slow.
	slowCall = time.Second
	// slowAfter is how long the probes of a disk must have been slow for the disk to count as slow.
	slowAfter = 4 * time.Second
	// stalledAfter is how long one call must have waited for its disk to count as stalled. A large fsync takes seconds on a healthy disk.
	stalledAfter = 10 * time.Second
)

// A Speed says how a disk answers. Leadership, readiness and all reports go by it.
type Speed int8

const (
	Quick Speed = iota
	// Lagging is a disk whose last probe took laggingCall, or that keeps a call waiting for that long. No report shows it.
	Lagging
	// Delayed is a disk that keeps a write or a probe waiting now. One sample is no fault yet.
	Delayed
	// Slow is a disk whose probes have been slow for slowAfter.
	Slow
	// Stalled is a disk that has not finished a call for stalledAfter.
	Stalled
)

// A DiskActivity is what the recent calls say of a disk.
type DiskActivity struct {
	Speed Speed
	// Waiting is the age of the oldest call that has not returned, or 0.
	Waiting time.Duration
	// SlowFor is the time since the start of the first probe after the last quick one, or 0.
	SlowFor time.Duration
	// Refused is the last refusal that ForgetRefusal has not ended, or nil.
	Refused *Refusal
}

// Activity never waits for the disk.
func (d *Disk) Activity() DiskActivity {
	shortCalls := max(d.writes.oldest(), d.queries.oldest())
	a := DiskActivity{Waiting: max(shortCalls, d.syncs.oldest()), Refused: d.refusal.Load()}
	if p := d.probe.Load(); p != nil {
		a.SlowFor = time.Since(p.slowSince)
		if !p.runsSince.IsZero() {
			a.Waiting = max(a.Waiting, time.Since(p.runsSince))
		}
	}
	switch {
	case a.Waiting >= stalledAfter:
		a.Speed = Stalled
	case a.SlowFor >= slowAfter:
		a.Speed = Slow
	case max(a.SlowFor, shortCalls) >= slowCall:
		a.Speed = Delayed
	case max(a.SlowFor, shortCalls) >= laggingCall || d.probeLagged.Load():
		a.Speed = Lagging
	}
	return a
}

// ForgetRefusal ends r, unless another refusal has followed it. A successful write does not: a disk without inodes still takes appends.
func (d *Disk) ForgetRefusal(r *Refusal) { d.refusal.CompareAndSwap(r, nil) }

// write makes a call that changes a file or a directory. On a nil Disk it only makes the call.
func (d *Disk) write(call func() error) error {
	if d == nil {
		return call()
	}
	return d.noteOutcome(d.writes.run(call))
}

// hint is write for a call that may be left out. It is left out if it would have to wait for a slot.
func (d *Disk) hint(call func()) {
	if d == nil {
		call()
		return
	}
	select {
	case slot := <-d.writes.free:
		defer func() { d.writes.free <- slot }()
		call()
	default:
	}
}

// sync is write for an fsync.
func (d *Disk) sync(call func() error) error {
	lock.CheckFsync()
	if d == nil || d.sharesSyncs.Load() {
		return call()
	}
	return d.noteOutcome(d.syncs.run(call))
}

func (d *Disk) noteOutcome(err error) error {
	if err != nil && Exhausted(err) && !NoDescriptor(err) {
		d.refusal.Store(&Refusal{err, time.Now()})
	}
	return err
}

// calls runs at most callsMax calls at once.
type calls struct {
	free  chan *atomic.Int64
	began [callsMax]atomic.Int64 // since epoch; 0 while the slot is free
	epoch time.Time              // lets an integer hold a reading of the monotonic clock
}

func (c *calls) init() {
	c.epoch = time.Now().Add(-time.Nanosecond)
	c.free = make(chan *atomic.Int64, callsMax)
	for i := range c.began {
		c.free <- &c.began[i]
	}
}

func (c *calls) run(call func() error) error {
	slot := <-c.free
	slot.Store(int64(time.Since(c.epoch)))
	defer func() {
		slot.Store(0)
		c.free <- slot
	}()
	return call()
}

// oldest returns the age of the oldest running call, or 0. Each produce asks for it, so it is cheap while no call runs.
func (c *calls) oldest() time.Duration {
	if len(c.free) == callsMax {
		return 0
	}
	var first int64
	for i := range c.began {
		if began := c.began[i].Load(); began != 0 && (first == 0 || began < first) {
			first = began
		}
	}
	if first == 0 {
		return 0
	}
	return time.Since(c.epoch) - time.Duration(first)
}
