//go:build invariants && (amd64 || arm64)

package lock

// goroutine returns a number that no other running goroutine has: the address of the runtime's record of the caller.
// The only other source is a stack trace, which costs more than an append.
func goroutine() uintptr
