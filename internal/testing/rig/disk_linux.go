package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// A Disk is a file system of its own.
type Disk struct {
	Dir string
	rig *Rig
}

// MountDisk moves a directory, with its content, to a new disk of at most 4 GiB.
func (r *Rig) MountDisk(dir string, bytes int64) Disk {
	image, content := dir+".img", dir+".content"
	r.Must(os.Rename(dir, content), os.Mkdir(dir, 0o700))
	r.Run("mkfs.ext4", "-q", "-m", "0", "-b", "4096", "-d", content, image, fmt.Sprint(bytes>>10, "K"))
	r.Run("mount", "-o", "loop", image, dir)
	r.tb.Cleanup(func() { r.Must(syscall.Unmount(dir, syscall.MNT_DETACH)) })
	r.Must(os.Remove(filepath.Join(dir, "lost+found")))
	return Disk{Dir: dir, rig: r}
}

func (d Disk) freeBytes() (int64, error) {
	var disk syscall.Statfs_t
	err := syscall.Statfs(d.Dir, &disk)
	return int64(disk.Bavail) * int64(disk.Bsize), err
}

func (d Disk) filler() string { return filepath.Join(d.Dir, "filler") }

// KeepFull lets a foreign file take all free blocks, and those that are freed until ctx ends. Any goroutine may call it.
func (d Disk) KeepFull(ctx context.Context) error {
	var wasFull bool
	for again := true; again; again = Sleep(ctx, 20*time.Millisecond) {
		// This is more than the disk has. ext4 keeps what it could allocate.
		if err := d.allocate(4 << 30); !errors.Is(err, syscall.ENOSPC) {
			return fmt.Errorf("filling the disk returned %v", err)
		}
		free, err := d.freeBytes()
		if err != nil {
			return err
		}
		wasFull = wasFull || free == 0
	}
	if !wasFull {
		return errors.New("the disk has kept free blocks")
	}
	return nil
}

// Shrink lets a new foreign file take all free space but freeBytes.
func (d Disk) Shrink(freeBytes int64) {
	free, err := d.freeBytes()
	d.rig.Must(err, d.allocate(free-freeBytes))
}

func (d Disk) allocate(size int64) error {
	filler, err := os.OpenFile(d.filler(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(syscall.Fallocate(int(filler.Fd()), 0, 0, size), filler.Close())
}

// RemoveFiller removes the foreign file of KeepFull or Shrink.
func (d Disk) RemoveFiller() { d.rig.Must(os.Remove(d.filler())) }

// A DiskDelay makes each fsync or each write of a process slower.
type DiskDelay struct {
	End   func()
	rig   *Rig
	trace string
}

// DelayFsync begins a delay, which lasts until its End or that of the process.
func (r *Rig) DelayFsync(pid int, delay time.Duration) DiskDelay {
	return r.delayCalls(pid, "fsync,fdatasync", delay)
}

// DelayWrites is DelayFsync for the writes to files.
func (r *Rig) DelayWrites(pid int, delay time.Duration) DiskDelay {
	return r.delayCalls(pid, "pwrite64,pwritev", delay)
}

func (r *Rig) delayCalls(pid int, calls string, delay time.Duration) DiskDelay {
	trace := r.CreateLog(fmt.Sprint("strace-", pid))
	// Every system call of the process waits for strace. Without a high priority, a busy machine would pause the whole process.
	strace := exec.Command("nice", "-n", "-20", "strace", "-f", "-tt", "-p", fmt.Sprint(pid), "-e", "signal=none",
		"-e", "trace="+calls, "-e", fmt.Sprintf("inject=%s:delay_enter=%dms", calls, delay.Milliseconds()))
	strace.Stderr = trace
	return DiskDelay{End: r.Start(strace), rig: r, trace: trace.Name()}
}

// Caught reports whether a call was delayed.
func (d DiskDelay) Caught() bool {
	trace := d.rig.ReadFile(d.trace)
	return strings.Contains(trace, "sync(") || strings.Contains(trace, "pwrite")
}
