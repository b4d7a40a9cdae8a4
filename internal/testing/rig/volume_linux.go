package rig

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/testing/must"
)

const volumeBytes = 4 << 30

// VolumeLimits are those of a cloud volume. A rate of 0 is no limit.
type VolumeLimits struct {
	BytesPerSecond, WritesPerSecond float64
	// Merges means that a write which continues the one before it is a part of that. Otherwise each request of the kernel counts.
	Merges bool
	// Burst is for how long unused rates are saved up.
	Burst time.Duration
	// Latency is added to each write. There is no cache to flush, so the fsync of an append takes two writes on XFS and three on ext4.
	Latency time.Duration
}

// A Volume is a file system on a block device in memory, which answers as a cloud volume does. It needs root and FUSE.
// The throttle of a cgroup would not do: it adds no latency, and counts writes before the kernel has merged them.
type Volume struct {
	dir     string
	unmount func()

	mu                  sync.Mutex // guards the fields below
	limits              VolumeLimits
	bytesDue, writesDue time.Time // when the limits will have paid for all writes so far
	bytes, writes       int
	runStart, runEnd    int64 // the positions of the last write, with those that it continues
}

// MountVolume moves a directory, with its content, to a new volume without limits. fileSystem is "xfs" or "ext4".
func MountVolume(tb testing.TB, dir, fileSystem string) *Volume {
	v := &Volume{dir: dir}
	image, content := dir+".img", dir+".content"
	must.Succeed(tb, os.Rename(dir, content), os.Mkdir(dir, 0o700))
	stopImage := serveImage(tb, image, volumeBytes, v.admit)
	device := strings.TrimSpace(Run(tb, "losetup", "--find", "--show", "--direct-io=on", image))
	cache := filepath.Join("/sys/block", filepath.Base(device), "queue/write_cache")
	v.unmount = sync.OnceFunc(func() {
		v.Limit(VolumeLimits{})
		err := unix.Unmount(dir, 0)
		restored := os.WriteFile(cache, []byte("write back"), 0) // the device would keep the setting for its next user
		Run(tb, "losetup", "--detach", device)
		must.Succeed(tb, err, restored, stopImage())
	})
	tb.Cleanup(v.unmount)
	must.Succeed(tb, os.WriteFile(cache, []byte("write through"), 0))
	if fileSystem == "ext4" {
		Run(tb, "mkfs.ext4", "-q", "-E", "nodiscard,assume_storage_prezeroed=1", device)
	} else {
		Run(tb, "mkfs."+fileSystem, "-q", "-K", device)
	}
	Run(tb, "mount", device, dir)
	must.Succeed(tb, os.RemoveAll(filepath.Join(dir, "lost+found")))
	Run(tb, "cp", "-a", content+"/.", dir)
	return v
}

// Unmount frees the volume before the end of the test. No process may have a file of it open.
func (v *Volume) Unmount() { v.unmount() }

// Limit applies to all later writes.
func (v *Volume) Limit(limits VolumeLimits) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.limits = limits
}

// Sync writes out the page cache. Another process waits for that, because this one could not be killed meanwhile.
func (v *Volume) Sync() error { return exec.Command("sync", "--file-system", v.dir).Run() }

// Written returns all that the device has got.
func (v *Volume) Written() (bytes, writes int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.bytes, v.writes
}

// admit counts a write, and returns how long it takes. As on Amazon's volumes, each 256 KiB of it are one write.
func (v *Volume) admit(pos int64, bytes int) time.Duration {
	const writeBytesMax = 256 << 10
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.limits.Merges || pos != v.runEnd {
		v.runStart, v.runEnd = pos, pos
	}
	inRun := func() int { return int((v.runEnd - v.runStart + writeBytesMax - 1) / writeBytesMax) }
	before := inRun()
	v.runEnd += int64(bytes)
	writes, now := inRun()-before, time.Now()
	v.bytes += bytes
	v.writes += writes
	pay := func(due *time.Time, amount int, perSecond float64) time.Duration {
		if perSecond == 0 {
			return 0
		}
		if earliest := now.Add(-v.limits.Burst); due.Before(earliest) {
			*due = earliest
		}
		*due = due.Add(time.Duration(float64(amount) / perSecond * float64(time.Second)))
		return due.Sub(now)
	}
	return max(0, pay(&v.bytesDue, bytes, v.limits.BytesPerSecond), pay(&v.writesDue, writes, v.limits.WritesPerSecond)) + v.limits.Latency
}
