package journal

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestFsyncedGroupsLeaveThePageCache(t *testing.T) {
	j := must.Get(Open(Options{FS: vfs.OS(), Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}))
	s := j.Stream(TopicPartition{Topic: "t"}, NewToken(), idleOwner)
	const written = 8 * cachedBytes
	for offset := range Offset(written / LargeRoundBytes) {
		s.Add(offset, offset+1, make([]byte, LargeRoundBytes))
		s.Sync()
	}
	must.Succeed(t, j.Abandon())
	probe := must.Get(os.Open(must.Get(filepath.Glob(filepath.Join(j.o.Dir, "*")))[0]))
	defer func() { must.Succeed(t, probe.Close()) }()
	cached := func() int {
		var stat unix.Cachestat_t
		err := unix.Cachestat(uint(probe.Fd()), &unix.CachestatRange{}, &stat, 0)
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) {
			t.Skip("cachestat is not available:", err)
		}
		must.Succeed(t, err)
		return int(stat.Cache) * os.Getpagesize()
	}
	got := cached()
	must.Succeed(t, unix.Fadvise(int(probe.Fd()), 0, 0, unix.FADV_DONTNEED))
	if cached() > written/2 {
		t.Skip("this file system keeps its pages")
	}
	if got > written/2 {
		t.Errorf("%d of %d bytes are cached", got, written)
	}
}
