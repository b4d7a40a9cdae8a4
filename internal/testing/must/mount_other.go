//go:build !linux

package must

import "testing"

// MountSmallDisk skips the test on this system.
func MountSmallDisk(t testing.TB, _ int) string {
	t.Skip("needs Linux to mount a file system")
	return ""
}

// MountAgain skips the test on this system.
func MountAgain(t testing.TB, _, _ string) (unmount func()) {
	t.Skip("needs Linux to mount a file system")
	return nil
}
