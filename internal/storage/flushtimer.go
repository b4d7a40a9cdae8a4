package storage

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/storage/segments"
)

const (
	// flushMsNever is the flush.ms from which no timer runs: a Duration cannot hold it.
	flushMsNever = math.MaxInt64 / int64(time.Millisecond)
	// flushRetry is the pause after a timed flush that found no file descriptor.
	flushRetry = 100 * time.Millisecond
)

// A flushTimer flushes a log in the background, Config.flushDelayMs after its oldest unflushed append. It has a goroutine only while
// an append waits.
type flushTimer struct {
	config     *atomic.Pointer[Config]
	flush      func() (retry bool)
	background *segments.Background
	slots      chan struct{} // see LogOptions.FlushSlots

	dirtySince   atomic.Pointer[time.Time] // the oldest append that waits; nil if none does
	delayChanged chan struct{}
}

// newFlushTimer returns an idle timer. slots may be nil.
func newFlushTimer(config *atomic.Pointer[Config], background *segments.Background, slots chan struct{}, flush func() bool) *flushTimer {
	if slots == nil {
		slots = make(chan struct{}, 1)
	}
	return &flushTimer{config: config, flush: flush, background: background, slots: slots, delayChanged: make(chan struct{}, 1)}
}

// schedule starts the timer for records that were just written, unless it is running.
func (t *flushTimer) schedule() {
	if t.config.Load().flushDelayMs() < flushMsNever && t.dirtySince.Load() == nil {
		t.dirtySince.CompareAndSwap(nil, new(time.Now()))
		t.background.Start("flush.ms", t.run)
	}
}

// reconsider makes a running timer read the delay again.
func (t *flushTimer) reconsider() {
	select {
	case t.delayChanged <- struct{}{}:
	default:
	}
}

// run is the timer's goroutine. It ends when no append waits.
func (t *flushTimer) run(quit <-chan struct{}) {
	var pause time.Duration
	for {
		if t.background.Ended("flush.ms", func() bool { return t.dirtySince.Load() == nil }) {
			return
		}
		since := t.dirtySince.Load()
		delay := time.Duration(t.config.Load().flushDelayMs()) * time.Millisecond
		select {
		case <-quit:
			return
		case <-t.delayChanged:
			continue
		case <-time.After(max(pause, delay-time.Since(*since))):
		}
		select {
		case <-quit:
			return
		case t.slots <- struct{}{}:
		}
		t.dirtySince.Store(nil)
		pause = 0
		if t.flush() {
			t.dirtySince.Store(since)
			pause = flushRetry
		}
		<-t.slots
	}
}
