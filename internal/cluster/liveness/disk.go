package liveness

import (
	"context"
	"errors"
	"os"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A DiskState is the condition of a node's slowest disk.
type DiskState int8

const (
	DiskHealthy DiskState = iota
	DiskSlow              // the node takes over no leadership from a stalled one
	DiskStalled           // the node gives its leaderships to healthy ones
)

const (
	diskCheckInterval = time.Second
	// A disk is slow while an fsync takes longer than slowFsync, and stalled once that has lasted for stalledAfter.
	slowFsync    = time.Second
	stalledAfter = 4 * time.Second
	// DiskCheckFile exists in a log directory for the length of one fsync. Kafka ignores it.
	DiskCheckFile = "quire-disk-check"
)

// A DiskCheck times an fsync in each directory, because a disk that hangs reports no error. The zero value is healthy.
type DiskCheck struct {
	mu    lock.Mutex
	since map[string]time.Time // by directory: the start of the first check after the last quick one
}

// Watch checks one directory until ctx ends.
func (d *DiskCheck) Watch(ctx context.Context, fsys vfs.FS, dir string) {
	for peer.Sleep(ctx, diskCheckInterval, nil) {
		began := time.Now()
		d.begin(dir, began)
		// A disk that fails is not slow. The logs meet its errors, and take the directory offline.
		if err := syncOneByte(fsys, path.Join(dir, DiskCheckFile)); err != nil || time.Since(began) < slowFsync {
			d.mu.Lock()
			delete(d.since, dir)
			d.mu.Unlock()
		}
	}
}

func (d *DiskCheck) begin(dir string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since == nil {
		d.since = map[string]time.Time{}
	}
	if _, slow := d.since[dir]; !slow {
		d.since[dir] = now
	}
}

func syncOneByte(fsys vfs.FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte{0}, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close(), fsys.Remove(name))
}

// State never waits for a disk. A nil DiskCheck is healthy.
func (d *DiskCheck) State() (state DiskState) {
	if d == nil {
		return DiskHealthy
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, since := range d.since {
		if slowFor := time.Since(since); slowFor >= stalledAfter {
			return DiskStalled
		} else if slowFor >= slowFsync {
			state = DiskSlow
		}
	}
	return state
}
