//go:build !invariants || !(amd64 || arm64)

package lock

// goroutine returns 0, which turns CheckFsync off.
func goroutine() uintptr { return 0 }
