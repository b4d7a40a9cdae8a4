package vfs

import (
	"errors"
	"io"
	"math"
	"sync/atomic"
	"syscall"

	"github.com/quire-log/quire/internal/base/lock"
)

// ErrTruncated means that the bytes being read were truncated after the read was planned.
const ErrTruncated = constError("the file was truncated during the read")

// A View is a File for readers that must never see the new bytes that replace a truncated tail.
type View struct {
	File
	// mu guards the fields below in all Views of the file. A reader holds it for one system call, and never while it
	// waits for a socket.
	mu   *lock.RWMutex
	next *View // the View that Cut returned, or nil before Cut
	cut  int64 // the size that was passed to Cut

	damaged *atomic.Bool  // see NewView
	slots   chan struct{} // see Queued; otherwise nil
}

// NewView returns the first View of f. A read that finds the file unreadable or too short sets damaged.
// The owner of f may not see the error, since it hands out Regions unread.
func NewView(f File, damaged *atomic.Bool) *View {
	return &View{File: f, mu: new(lock.RWMutex), damaged: damaged}
}

// Queued returns a View whose reads share a few slots with the other queued reads of their Disk. Thousands of readers of a slow disk then
// hold only callsMax threads. Other reads do not wait for them.
func (v *View) Queued() *View {
	_, disk := unwatch(v.File)
	if disk == nil {
		return v
	}
	return &View{File: v.File, mu: v.mu, next: v, cut: math.MaxInt64, damaged: v.damaged, slots: disk.readSlots}
}

// AcquireReadSlot waits for a slot if the View is queued. Until ReleaseReadSlot, the caller may read its File, but not the View.
func (v *View) AcquireReadSlot() {
	if v.slots != nil {
		v.slots <- struct{}{}
	}
}

// ReleaseReadSlot frees the slot that AcquireReadSlot took.
func (v *View) ReleaseReadSlot() {
	if v.slots != nil {
		<-v.slots
	}
}

// Cut makes reads beyond size fail with ErrTruncated, in v and all Views before it. It returns the View for later readers.
// Call it on the newest View, before truncating the file.
func (v *View) Cut(size int64) *View {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.cut, v.next = size, &View{File: v.File, mu: v.mu, damaged: v.damaged}
	return v.next
}

// beginRead returns ErrTruncated if any byte below end was truncated. Otherwise it blocks Cut until endRead. On a nil
// View it does nothing.
func (v *View) beginRead(end int64) error {
	if v == nil {
		return nil
	}
	v.AcquireReadSlot()
	v.mu.RLock()
	for w := v; w.next != nil; w = w.next {
		if end > w.cut {
			v.endRead()
			return ErrTruncated
		}
	}
	return nil
}

func (v *View) endRead() {
	if v != nil {
		v.mu.RUnlock()
		v.ReleaseReadSlot()
	}
}

func (v *View) ReadAt(b []byte, pos int64) (int, error) {
	if err := v.beginRead(pos + int64(len(b))); err != nil {
		return 0, err
	}
	defer v.endRead()
	n, err := v.File.ReadAt(b, pos)
	if n < len(b) {
		v.noteDamage(err)
	}
	return n, err
}

// noteDamage takes the result of a read. On a nil View it does nothing.
func (v *View) noteDamage(err error) {
	if v != nil && (errors.Is(err, syscall.EIO) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
		v.damaged.Store(true)
	}
}
