package journal

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// A failingDirSyncs is a file system whose SyncDir returns err, if that is set.
type failingDirSyncs struct {
	vfs.FS
	err error
}

func (f *failingDirSyncs) SyncDir(dir string) error { return errors.Join(f.err, f.FS.SyncDir(dir)) }

// sealedFile writes and seals a file of some steps, and opens it a second time.
func sealedFile(t *testing.T, s *Stream) *os.File {
	t.Helper()
	for range 2 * shrinkStep / LargeRoundBytes {
		s.Add(s.added, s.added+1, make([]byte, LargeRoundBytes))
		s.Sync()
	}
	f := must.Get(os.Open(s.j.current.path))
	t.Cleanup(func() { must.Succeed(t, f.Close()) })
	s.j.seal()
	return f
}

// J11
func TestOnlyAFileThatIsGoneIsFreedInSteps(t *testing.T) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	disk := &failingDirSyncs{FS: vfs.OS()}
	j := must.Get(Open(Options{FS: disk, Dir: dir, Log: slog.New(slog.DiscardHandler)}))
	defer func() { must.Succeed(t, j.Abandon()) }()
	j.releasing.Lock() // keeps the checkpoint from releasing the files
	defer j.releasing.Unlock()
	s := j.Stream(TopicPartition{Topic: "t"}, NewToken(), Owner{Flush: func() error { return nil }, Changed: func() {}})

	for _, conditions := range random.Perm(16) {
		linked, nextWaits, noTime, syncFails := conditions&1 != 0, conditions&2 != 0, conditions&4 != 0, conditions&8 != 0
		f, shrinkTime := sealedFile(t, s), time.Hour
		size := func() int64 { return must.Get(f.Stat()).Size() }
		want := size()
		if linked {
			must.Succeed(t, os.Link(f.Name(), filepath.Join(t.TempDir(), "copy")))
		}
		if nextWaits {
			sealedFile(t, s)
		}
		if noTime {
			shrinkTime = 0
		}
		must.Succeed(t, s.flush())
		if syncFails {
			disk.err = syscall.EIO
			if err := j.release(shrinkTime); !errors.Is(err, syscall.EIO) || size() != want {
				t.Fatalf("after a failed fsync of the directory: error %v, and %d of %d bytes", err, size(), want)
			}
			disk.err = nil
		}
		must.Succeed(t, j.release(shrinkTime))
		if !linked && !nextWaits && !noTime {
			want %= shrinkStep
		}
		if left := must.Get(os.ReadDir(dir)); size() != want || len(left) > 0 {
			t.Errorf("linked %t, next waits %t, no time %t: %d bytes, want %d; left: %v", linked, nextWaits, noTime, size(), want, left)
		}
	}
}
