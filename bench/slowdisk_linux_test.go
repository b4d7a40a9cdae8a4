package bench

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	quirenode "github.com/quire-log/quire/internal/node"
)

// BenchmarkDurableSlowDisk writes at a fixed rate while each fsync takes 2 ms longer. The nodes run in the benchmark's process.
func BenchmarkDurableSlowDisk(b *testing.B) {
	for _, size := range []int{1, 3} {
		for _, partitions := range []int{1, durablePartitions, 5000} {
			b.Run(fmt.Sprintf("nodes=%d/partitions=%d", size, partitions), func(b *testing.B) {
				eachFlush(b, func(b *testing.B, configs []string) {
					// Unlike a real fsync, the delay keeps its goroutine's processor: see docs/decisions/0032.
					defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
					c, disk := newCluster(b, "quire", size), &slowFS{FS: vfs.OS()}
					c.startInProcess(vfs.NewCache(disk, vfs.ProcessBudget().Files))
					c.createWritten("t", partitions, configs)
					cl := c.warmProducer("t")
					disk.slow.Store(true)
					defer disk.slow.Store(false)
					reportRounds(b, func() []figure {
						figures := c.pacedRound(cl, "t")
						return append(figures, figure{"fsyncs", float64(disk.delayed.Swap(0))})
					})
				})
			})
		}
	}
}

// startInProcess starts all nodes on fsys.
func (c *cluster) startInProcess(fsys vfs.FS) {
	var starts errgroup.Group
	for id := range c.nodes {
		file, err := os.Open(c.properties(id))
		c.must(err)
		defer file.Close()
		properties, err := config.ReadProperties(file)
		c.must(err)
		properties["admin.listener"] = ""
		starts.Go(func() error {
			n, err := quirenode.Start(c.b.Context(), quirenode.Options{Properties: properties, FS: fsys})
			if err == nil {
				c.b.Cleanup(n.Abort)
			}
			return err
		})
	}
	c.must(starts.Wait())
	c.awaitBrokers([]int{0, 1, 2}[:len(c.nodes)]...)
}

// A slowFS adds 2 ms to every call that makes something durable, while slow is set.
type slowFS struct {
	vfs.FS
	slow    atomic.Bool
	delayed atomic.Int64
}

type slowFile struct {
	vfs.File
	disk *slowFS
}

// delay blocks its thread, as an fsync does. time.Sleep would be up to a millisecond late.
func (s *slowFS) delay() {
	if !s.slow.Load() {
		return
	}
	s.delayed.Add(1)
	left := unix.NsecToTimespec(int64(2 * time.Millisecond))
	for unix.Nanosleep(&left, &left) == unix.EINTR {
	}
}

func (s *slowFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return slowFile{f, s}, nil
}

func (s *slowFS) SyncDir(name string) error {
	s.delay()
	return s.FS.SyncDir(name)
}

func (f slowFile) Sync() error {
	f.disk.delay()
	return f.File.Sync()
}
