// Package panics decides what a panic does to a node. See docs/decisions/0068.
//
//	I1  a panic ends the process, because it may have left a lock held or a state machine half changed
//	I2  the exception is code that changes no shared state and runs under Contain, so that one request cannot stop one node after another
package panics

import (
	"fmt"
	"runtime/debug"
)

// An Error is a panic that Contain has recovered. Its text has the stack, so it belongs in the log and not in a response.
type Error struct {
	Value any
	stack []byte
}

func (e *Error) Error() string { return fmt.Sprintf("panic: %v\n%s", e.Value, e.stack) }

// Contain returns the error of read, or its panic as an *Error. read must change no shared state. keeps I2
func Contain(read func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &Error{p, debug.Stack()}
		}
	}()
	return read()
}

// EndProcess must be deferred. It keeps a panic from callers that would recover it, such as net/http, or that would wait first. keeps I1
func EndProcess() {
	if p := recover(); p != nil {
		go panic(fmt.Sprintf("%v\n%s", p, debug.Stack()))
		select {}
	}
}
