package journal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestFsyncedGroupsLeaveThePageCache(t *testing.T) {
	name := filepath.Join(t.TempDir(), "journal")
	f := &file{File: must.Get(vfs.OS().OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644))}
	probe := must.Get(os.Open(name))
	defer func() { must.Succeed(t, f.Close(), probe.Close()) }()
	cached := func() int {
		var stat unix.Cachestat_t
		err := unix.Cachestat(uint(probe.Fd()), &unix.CachestatRange{}, &stat, 0)
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) {
			t.Skip("cachestat is not available:", err)
		}
		must.Succeed(t, err)
		return int(stat.Cache) * os.Getpagesize()
	}
	for f.end < 8*cachedBytes {
		must.Succeed(t, f.append(make([]byte, 1001*sectorBytes), FileBytesMax))
	}
	got := cached()
	must.Succeed(t, unix.Fadvise(int(probe.Fd()), 0, 0, unix.FADV_DONTNEED))
	if cached() > f.end/2 {
		t.Skip("this file system keeps its pages")
	}
	if got > f.end/2 {
		t.Errorf("%d of %d bytes are cached", got, f.end)
	}
}
