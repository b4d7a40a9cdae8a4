package must

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"
)

// MountSmallDisk returns the root of a new file system in memory, or skips a test that may not mount one.
func MountSmallDisk(t testing.TB, megabytes int) string {
	t.Helper()
	dir := t.TempDir()
	mount(t, "tmpfs", dir, 0, fmt.Sprintf("size=%dm", megabytes))
	return dir
}

// MountAgain shows the directory source at target too, until unmount is called or the test ends.
func MountAgain(t testing.TB, source, target string) (unmount func()) {
	t.Helper()
	return mount(t, source, target, syscall.MS_BIND, "")
}

func mount(t testing.TB, source, target string, flags uintptr, options string) (unmount func()) {
	t.Helper()
	err := syscall.Mount(source, target, "tmpfs", flags, options)
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EACCES) {
		t.Skipf("needs to mount a file system: %v", err)
	}
	Succeed(t, err)
	unmount = sync.OnceFunc(func() { Succeed(t, syscall.Unmount(target, syscall.MNT_DETACH)) })
	t.Cleanup(unmount)
	return unmount
}
