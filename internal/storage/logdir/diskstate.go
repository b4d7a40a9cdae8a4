package logdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// A DiskState says whether a data directory takes writes, and when it will be full.
type DiskState struct {
	Path    string
	Full    bool
	FullIn  time.Duration // at the rate of the last minutes
	Filling bool          // FullIn is known
	Foreign bool          // most of the growth is outside the logs
	// RefusedUntil is the time up to which the whole directory was seen to refuse writes. A log's later refusal has a cause of its own.
	RefusedUntil time.Time
	vfs.DiskActivity
}

// Stalled reports whether the disk has stopped answering.
func (s DiskState) Stalled() bool { return s.Speed == vfs.Stalled }

// TakesWrites reports whether the disk is neither full nor stalled, and has not refused a write lately.
func (s DiskState) TakesWrites() bool { return !s.Full && !s.Stalled() && s.Refused == nil }

// DiskStates describes the data directories, in the order of log.dirs. It never waits for a disk.
func (ds *dirSet) DiskStates() []DiskState {
	states := make([]DiskState, 0, len(ds.o.Dirs))
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		states = append(states, ds.diskState(d))
	}
	return states
}

// MetadataDiskState describes the directory of the metadata log, which may be a data directory too. It never waits for a disk.
func (ds *dirSet) MetadataDiskState() DiskState { return ds.diskState(ds.metadataDir) }

// MetadataSpeed is the speed of that directory.
func (ds *dirSet) MetadataSpeed() vfs.Speed {
	return ds.metadataDir.calls.Activity().Speed
}

// DataSpeed is the speed of the slowest data directory.
func (ds *dirSet) DataSpeed() (slowest vfs.Speed) {
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		slowest = max(slowest, d.calls.Activity().Speed)
	}
	return slowest
}

// Pacer is that of a log's directory.
func (ds *dirSet) Pacer(l *storage.Log) *vfs.Pacer { return ds.watched.Disk(l.Dir()).Pacer() }

// ProbeDisks runs vfs.Disk.Probe for each directory, until ctx ends. fsys is ManagerOptions.FS as the caller gave it.
func (ds *dirSet) ProbeDisks(ctx context.Context, fsys vfs.FS, always func() bool) {
	var probes sync.WaitGroup
	for _, d := range ds.dirs {
		probes.Go(func() { d.calls.Probe(ctx, fsys, always) })
	}
	probes.Wait()
}

func (ds *dirSet) diskState(d *dataDir) DiskState {
	s := DiskState{Path: d.path, Full: d.disk.full.Load(), DiskActivity: d.calls.Activity()}
	if f := d.disk.forecast.Load(); f != nil {
		s.FullIn, s.Filling, s.Foreign = f.fullIn, f.filling, f.foreign
	}
	if at := d.disk.refusedAt.Load(); at != nil {
		s.RefusedUntil = at.Add(millis(ds.o.Disk.CheckMs)) // the next check found it working
	}
	return s
}

// reportLow calls Owner.ReportLow if a data directory is low.
func (ds *dirSet) reportLow(ctx context.Context) {
	var low []private.LowDirectory
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		if d.offline() == nil && d.disk.low.Load() {
			low = append(low, private.LowDirectory{ID: d.id(), Full: d.disk.full.Load()})
		}
	}
	if len(low) > 0 && ds.owner.Load().ReportLow != nil {
		ds.owner.Load().ReportLow(ctx, low)
	}
}

// OfflineCauses returns why each data directory is offline, or nil for it, in the order of log.dirs. It never waits for a disk.
func (ds *dirSet) OfflineCauses() []error {
	causes := make([]error, 0, len(ds.o.Dirs))
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		causes = append(causes, d.offline())
	}
	return causes
}

// CheckServes returns an error if every data directory is offline or stalled. A full one still serves reads and deletions.
func (ds *dirSet) CheckServes() error {
	var causes []error
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		if err := d.offline(); err != nil {
			causes = append(causes, fmt.Errorf("the log directory %s is offline: %w", d.path, err))
		} else if s := ds.diskState(d); s.Stalled() {
			causes = append(causes, fmt.Errorf("the disk of %s has not finished a write for %v", d.path, s.Waiting.Round(time.Second)))
		} else {
			return nil
		}
	}
	return errors.Join(causes...)
}

// retestRefusal ends the refusal of a disk once a new file can be written, and no other refusal has followed it for one check.
func (ds *dirSet) retestRefusal(d *dataDir) {
	if d.disk.full.Load() {
		d.disk.refusedAt.Store(new(time.Now()))
	}
	refusal := d.calls.Activity().Refused
	if refusal == nil {
		return
	}
	name := path.Join(d.path, retestFile+".tmp")
	err := d.tryFile(name)
	if removeErr := d.fs.Remove(name); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	switch {
	case vfs.Exhausted(err):
		d.disk.refusedAt.Store(new(time.Now()))
	case err != nil:
		ds.log.Warn("cannot write a test file to a log directory that has refused a write", "directory", d.path, "error", err)
	case time.Since(refusal.At) >= millis(ds.o.Disk.CheckMs):
		d.calls.ForgetRefusal(refusal)
	}
}

// retestFile differs from probeFile, because another goroutine writes that.
const retestFile = ".quire-retest"
