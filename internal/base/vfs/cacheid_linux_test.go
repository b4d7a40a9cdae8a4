package vfs

import (
	"os"
	"os/exec"
	"testing"
)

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
			if os.Geteuid() != 0 {
				t.Skip("needs root")
			}
			if out, err := shell("mkdir host pod; truncate -s 600M disk; mkfs." + kind + " -q disk; mount -o loop disk host"); err != nil {
				t.Skipf("cannot mount a file system: %v: %s", err, out)
			}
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
