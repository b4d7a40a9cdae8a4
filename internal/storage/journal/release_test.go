package journal

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestAFileIsReleasedWithoutSpaceForANewName(t *testing.T) {
	withRig(t, 2, 64<<10, func(t *testing.T, r *rig) {
		r.write("secret")
		r.disk.FailEvery(syscall.ENOSPC, func(op, _ string) bool { return op == "rename" })
		if must.Succeed(t, r.Purge(r.After(r.streams[0].partition))); r.has("secret") {
			t.Error("the record is there after the purge")
		}
	})
}

// J7
func TestASpareFileOfTheLastRunIsRemoved(t *testing.T) {
	disk := vfs.NewMem()
	must.Succeed(t, disk.MkdirAll("/a", 0o755), vfs.WriteFile(disk, "/a/"+fileID{salt: 7}.spareName(), []byte("secret")))
	j := must.Get(Open(Options{FS: disk, Dir: "/a", Log: slog.New(slog.DiscardHandler)}))
	defer func() { must.Succeed(t, j.Close()) }()
	must.Succeed(t, j.Recovered(nil))
	if left := must.Get(disk.ReadDir("/a")); len(left) > 0 {
		t.Errorf("%s is left", left[0].Name())
	}
}
