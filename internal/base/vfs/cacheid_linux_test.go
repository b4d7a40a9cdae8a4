package vfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// prepareToMount gives the test's thread a mount namespace, so that no other process keeps its file systems mounted.
// It skips the test if a privilege or a feature of the kernel is missing.
func prepareToMount(t *testing.T, kind, dir string) {
	need := func(what string, err error) {
		t.Helper()
		for _, missing := range []error{os.ErrPermission, os.ErrNotExist, errors.ErrUnsupported, unix.ENODEV, unix.ENXIO} {
			if errors.Is(err, missing) {
				t.Skipf("needs %s: %v", what, err)
			}
		}
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	runtime.LockOSThread() // the thread ends with the test
	need("a mount namespace", unix.Unshare(unix.CLONE_NEWNS))
	need("private mounts", unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	if err := unix.Mount(os.DevNull, dir, kind, 0, ""); !errors.Is(err, unix.ENOTBLK) {
		need("a kernel that mounts "+kind, err)
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	need("loop devices", err)
	free, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	need("a free loop device", errors.Join(err, control.Close()))
	need("access to a loop device", unix.Access(fmt.Sprint("/dev/loop", free), unix.W_OK))
}

func TestCacheIDFollowsTheMount(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			root := t.TempDir()
			shell := func(script string) ([]byte, error) {
				cmd := exec.Command("sh", "-ec", script)
				cmd.Dir = root
				return cmd.CombinedOutput()
			}
			idAfter := func(script, dir string) string {
				t.Helper()
				if out, err := shell(script); err != nil {
					t.Fatalf("%s: %v: %s", script, err, out)
				}
				id, err := osFS{}.CacheID(root + "/" + dir)
				if err != nil {
					t.Fatal(err)
				}
				return id
			}
			prepareToMount(t, kind, root)
			if _, err := exec.LookPath("mkfs." + kind); err != nil && os.Getenv("QUIRE_TEST_LONG") != "ci" { // .ci/run installs it
				t.Skip(err)
			}
			idAfter("mkdir host pod; truncate -s 600M disk; mkfs."+kind+" -q disk; mount -o loop disk host", "host")
			defer idAfter("umount host", "host")
			first := idAfter("mkdir host/log", "host/log")
			inPod := idAfter("touch host/log/segment; mount --bind host pod", "pod/log")
			remounted := idAfter("umount pod host; cp disk same; mount -o loop same host", "host/log")
			restored := idAfter("cp -a host/log copy; rm -r host/log; cp -a copy host/log", "host/log")
			if first == "" || inPod != first || remounted == first || restored == remounted {
				t.Errorf("the id is %q, in a container %q, after a new mount %q, and of a copy %q", first, inPod, remounted, restored)
			}
		})
	}
}
