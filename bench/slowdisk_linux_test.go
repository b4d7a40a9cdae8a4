package bench

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	quirenode "github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/testing/rig"
)

// slowNodeVariable names the properties file of the node that this program runs instead of benchmarks.
const slowNodeVariable = "QUIRE_BENCH_SLOW_NODE"

// BenchmarkDurableSlowDisk writes at a fixed rate while each fsync takes 2 ms longer.
func BenchmarkDurableSlowDisk(b *testing.B) {
	for _, size := range []int{1, 3} {
		for _, partitions := range []int{1, durablePartitions, 5000} {
			b.Run(fmt.Sprintf("nodes=%d/partitions=%d", size, partitions), func(b *testing.B) {
				eachFlush(b, func(b *testing.B, configs []string) {
					c := newCluster(b, "quire", size)
					c.startSlowNodes()
					c.createWritten("t", partitions, configs)
					cl := c.warmProducer("t")
					for _, p := range c.processes[:size] {
						p.Signal(unix.SIGUSR1)
					}
					reportRounds(b, func() []figure { return c.pacedRound(cl, "t") })
				})
			})
		}
	}
}

// startSlowNodes runs each node in a copy of this program.
func (c *cluster) startSlowNodes() {
	self, err := os.Executable()
	c.must(err)
	for id := range c.nodes {
		cmd := exec.Command(self)
		// Unlike a real fsync, the delay keeps its goroutine's processor: see docs/decisions/0032.
		cmd.Env = append(os.Environ(), slowNodeVariable+"="+c.properties(id), "GOMAXPROCS=4")
		c.processes[id] = rig.LaunchNode(c.b, cmd)
	}
	c.awaitBrokers([]int{0, 1, 2}[:len(c.nodes)]...)
}

func init() {
	if name := os.Getenv(slowNodeVariable); name != "" {
		runInstead = func() error { return runSlowNode(name) }
	}
}

// runSlowNode serves until the process is killed. Its disk becomes slow at SIGUSR1.
func runSlowNode(propertiesFile string) error {
	content, err := os.ReadFile(propertiesFile)
	if err != nil {
		return err
	}
	properties, err := config.ReadProperties(bytes.NewReader(content))
	if err != nil {
		return err
	}
	properties["admin.listener"] = ""
	signals, disk := make(chan os.Signal, 1), &slowFS{FS: vfs.OS()}
	signal.Notify(signals, unix.SIGUSR1)
	options := quirenode.Options{Properties: properties, FS: vfs.NewCache(disk, vfs.ProcessBudget().Files)}
	options.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	if _, err := quirenode.Start(context.Background(), options); err != nil {
		return err
	}
	for range signals {
		disk.slow.Store(true)
	}
	return nil
}

// A slowFS adds 2 ms to every call that makes something durable, while slow is set.
type slowFS struct {
	vfs.FS
	slow atomic.Bool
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
