package journal

import (
	"io/fs"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

const fsyncTime = 4 * time.Millisecond

type slowFS struct{ vfs.FS }

type slowFile struct{ vfs.File }

func (s slowFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	return slowFile{f}, err
}

func (f slowFile) Sync() error {
	time.Sleep(fsyncTime)
	return f.File.Sync()
}

// onSlowDisk runs a test on a fake clock. Each call of write appends to a partition, and returns how long that took to be durable.
func onSlowDisk(t *testing.T, test func(t *testing.T, write func(partition int) time.Duration)) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		must.Succeed(t, disk.MkdirAll("/a", 0o755))
		j, err := Open(Options{FS: slowFS{disk}, Dir: "/a", Log: slog.New(slog.DiscardHandler)})
		must.Succeed(t, err)
		var streams [2]*Stream
		for i := range streams {
			streams[i] = j.Stream(TopicPartition{Topic: "t", Partition: int32(i)}, NewToken(), idleOwner)
		}
		test(t, func(partition int) time.Duration {
			s, began := streams[partition], time.Now()
			end := s.Durable(0) + 1
			s.Add(end-1, end, []byte("batch"))
			if s.Sync(); s.Durable(0) != end {
				t.Errorf("offset %d is not durable after Sync", end-1)
			}
			return time.Since(began)
		})
		must.Succeed(t, j.Close())
	})
}

func TestFollowersShareEachFsync(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, write func(int) time.Duration) {
		var followers sync.WaitGroup
		for partition := range 2 {
			fetchTime := time.Duration(partition+1) * 200 * time.Microsecond
			followers.Go(func() {
				for round := range 10 {
					time.Sleep(fetchTime)
					if took := write(partition); round > 0 && took > fsyncTime+gatherMax {
						t.Errorf("round %d of follower %d waited %v", round, partition, took)
					}
				}
			})
		}
		followers.Wait()
	})
}

func TestLoneWriterNeverWaitsForOthers(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, write func(int) time.Duration) {
		for round := range 5 {
			if took := write(0); took != fsyncTime {
				t.Errorf("round %d waited %v", round, took)
			}
		}
	})
}
