// Package watch has a value that goroutines can read without a lock and wait on.
package watch

import (
	"context"
	"sync/atomic"
)

// A Value holds the latest T. Readers may skip values, but always see the last one.
type Value[T any] struct{ current atomic.Pointer[version[T]] }

type version[T any] struct {
	value    T
	replaced chan struct{}
}

// New returns a Value that holds first.
func New[T any](first T) *Value[T] {
	v := &Value[T]{}
	v.current.Store(&version[T]{first, make(chan struct{})})
	return v
}

// Store replaces the value and wakes all who wait.
func (v *Value[T]) Store(value T) {
	close(v.current.Swap(&version[T]{value, make(chan struct{})}).replaced)
}

// Load returns the value.
func (v *Value[T]) Load() T { return v.current.Load().value }

// Watch returns the value, and a channel that is closed when it is replaced.
func (v *Value[T]) Watch() (T, <-chan struct{}) {
	c := v.current.Load()
	return c.value, c.replaced
}

// Await returns the first value seen that satisfies done. If ctx ends first, it returns the last
// value and the cause of ctx.
func (v *Value[T]) Await(ctx context.Context, done func(T) bool) (T, error) {
	for {
		value, replaced := v.Watch()
		if done(value) {
			return value, nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
			return value, context.Cause(ctx)
		}
	}
}
