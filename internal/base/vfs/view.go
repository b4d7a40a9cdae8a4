package vfs

import (
	"github.com/quire-log/quire/internal/base/lock"
)

// ErrTruncated means that the bytes being read were truncated after the read was planned.
const ErrTruncated = constError("the file was truncated during the read")

// A View is a File for readers that must never see bytes written over a truncated tail.
type View struct {
	File
	// mu guards the fields below in all Views of the file. Readers hold it over one system call, never while they wait for a socket.
	mu   *lock.RWMutex
	next *View // the View that Cut returned; nil: not cut
	cut  int64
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

// enter holds off Cut until leave, if the bytes below end are intact. A nil View allows everything.
func (v *View) enter(end int64) error {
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

func (v *View) leave() {
	if v != nil {
		v.mu.RUnlock()
	}
}

func (v *View) ReadAt(b []byte, pos int64) (int, error) {
	if err := v.enter(pos + int64(len(b))); err != nil {
		return 0, err
	}
	defer v.leave()
	return v.File.ReadAt(b, pos)
}
