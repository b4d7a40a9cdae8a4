package journal

import (
	"errors"
	"log/slog"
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
	for _, obstacle := range []string{"none", "hard link", "failed fsync", "next file", "failed group", "stop", "deadline"} {
		t.Run(obstacle, func(t *testing.T) {
			dir, disk := t.TempDir(), &failingDirSyncs{FS: vfs.OS()}
			j := must.Get(Open(Options{FS: vfs.Watch(vfs.NewCache(disk, 64), dir), Dir: dir, Log: slog.New(slog.DiscardHandler)}))
			defer func() { must.Succeed(t, j.Abandon()) }()
			j.releasing.Lock() // keeps the checkpoint from releasing the files
			defer j.releasing.Unlock()
			s := j.Stream(TopicPartition{Topic: "t"}, NewToken(), Owner{Flush: func() error { return nil }, Changed: func() {}})
			f, stepsEnd := sealedFile(t, s), time.Now().Add(time.Hour)
			want := must.Get(f.Stat()).Size()

			switch obstacle {
			case "none":
				want = shrinkStep
			case "hard link":
				must.Succeed(t, os.Link(f.Name(), filepath.Join(t.TempDir(), "copy")))
			case "failed fsync":
				disk.err = syscall.EIO
			case "next file":
				sealedFile(t, s)
			case "failed group":
				j.mu.Lock()
				j.pausedUntil = stepsEnd
				j.mu.Unlock()
			case "stop":
				j.mu.Lock()
				j.closed = true
				j.mu.Unlock()
			case "deadline":
				stepsEnd = time.Time{}
			}
			must.Succeed(t, s.flush())
			if err := j.release(stepsEnd); !errors.Is(err, disk.err) {
				t.Fatalf("error %v, want %v", err, disk.err)
			}
			if got, left := must.Get(f.Stat()).Size(), must.Get(os.ReadDir(dir)); got != want || len(left) > 0 {
				t.Errorf("the file has %d bytes, want %d; the directory has %v", got, want, left)
			}
		})
	}
}
