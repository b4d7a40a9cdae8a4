package vfs

import (
	"sync/atomic"
	"time"
)

// callsMax bounds the writes that wait in the kernel for one disk, and separately its fsyncs. Each of them holds a thread.
const callsMax = 32

// A Disk bounds the calls that change the files below one directory, and knows how they fare. keeps I5
type Disk struct {
	dir           string
	writes, syncs calls
	sharesSyncs   atomic.Bool // see Watched.ShareSyncs
	refusal       atomic.Pointer[Refusal]
	lastSyncs     atomic.Pointer[[2]syncTime] // the newest first; nil if the last one was quick
}

// A Refusal is a write that failed for lack of space, inodes or quota.
type Refusal struct {
	Err error
	At  time.Time
}

// A syncTime is how long an fsync took, and when it ended.
type syncTime struct {
	took  time.Duration
	ended time.Time
}

const (
	// slowSync is the duration from which an fsync counts as slow.
	slowSync = 2 * time.Second
	// slowSyncAgeMax is how long a slow fsync counts if no other follows.
	slowSyncAgeMax = time.Minute
)

// A DiskActivity is what the recent calls say of a disk.
type DiskActivity struct {
	// Waiting is the age of the oldest write or fsync that has not returned, or 0.
	Waiting time.Duration
	// SlowSyncs is the duration of the shorter of the last two fsyncs if both were slow, or 0. One alone may have had much to write.
	SlowSyncs time.Duration
	// Refused is the last refusal that ForgetRefusal has not ended, or nil.
	Refused *Refusal
}

// Activity never waits for the disk.
func (d *Disk) Activity() DiskActivity {
	a := DiskActivity{Waiting: max(d.writes.oldest(), d.syncs.oldest()), Refused: d.refusal.Load()}
	if last := d.lastSyncs.Load(); last != nil && time.Since(last[0].ended) < slowSyncAgeMax {
		a.SlowSyncs = min(last[0].took, last[1].took)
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
	_, err := d.writes.run(call)
	return d.noteOutcome(err)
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
	if d == nil || d.sharesSyncs.Load() {
		return call()
	}
	took, err := d.syncs.run(call)
	var last *[2]syncTime
	if took >= slowSync {
		last = &[2]syncTime{{took, time.Now()}}
		if before := d.lastSyncs.Load(); before != nil {
			last[1] = before[0]
		}
	}
	d.lastSyncs.Store(last)
	return d.noteOutcome(err)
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

func (c *calls) run(call func() error) (took time.Duration, _ error) {
	slot := <-c.free
	began := time.Since(c.epoch)
	slot.Store(int64(began))
	defer func() {
		slot.Store(0)
		c.free <- slot
	}()
	err := call()
	return time.Since(c.epoch) - began, err
}

func (c *calls) oldest() (age time.Duration) {
	for i := range c.began {
		if began := c.began[i].Load(); began != 0 {
			age = max(age, time.Since(c.epoch)-time.Duration(began))
		}
	}
	return age
}
