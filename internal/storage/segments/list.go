package segments

import (
	"slices"
	"sync/atomic"
)

// A List is a log's segments, oldest first. It is copy-on-write: any number of goroutines load it, and one at a time
// changes it.
type List[S any] struct{ p atomic.Pointer[[]S] }

// Load returns the current segments. The caller must not change the slice.
func (l *List[S]) Load() []S {
	if p := l.p.Load(); p != nil {
		return *p
	}
	return nil
}

// Store replaces the list by segs, which the caller must not change afterwards.
func (l *List[S]) Store(segs []S) { l.p.Store(&segs) }

// Append adds s as the newest.
func (l *List[S]) Append(s S) {
	segs := l.Load()
	l.Store(append(segs[:len(segs):len(segs)], s))
}

// DropFirst removes the n oldest segments and returns them.
func (l *List[S]) DropFirst(n int) []S {
	segs := l.Load()
	l.Store(slices.Clone(segs[n:])) // a subslice would keep the dropped segments in memory
	return segs[:n:n]
}
