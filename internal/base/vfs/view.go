package vfs

import (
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
}

// NewView returns the first View of f.
func NewView(f File) *View { return &View{File: f, mu: new(lock.RWMutex)} }

// Cut makes reads beyond size fail with ErrTruncated, in v and all Views before it. It returns the View for later readers.
// Call it on the newest View, before truncating the file.
func (v *View) Cut(size int64) *View {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.cut, v.next = size, &View{File: v.File, mu: v.mu}
	return v.next
}

// beginRead returns ErrTruncated if any byte below end was truncated. Otherwise it blocks Cut until endRead. On a nil
// View it does nothing.
func (v *View) beginRead(end int64) error {
	if v == nil {
		return nil
	}
	v.mu.RLock()
	for w := v; w.next != nil; w = w.next {
		if end > w.cut {
			v.mu.RUnlock()
			return ErrTruncated
		}
	}
	return nil
}

func (v *View) endRead() {
	if v != nil {
		v.mu.RUnlock()
	}
}

func (v *View) ReadAt(b []byte, pos int64) (int, error) {
	if err := v.beginRead(pos + int64(len(b))); err != nil {
		return 0, err
	}
	defer v.endRead()
	return v.File.ReadAt(b, pos)
}
