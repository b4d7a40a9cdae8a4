package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// stalledAfter is how long a write or an fsync must have waited for its disk to count as stalled.
const stalledAfter = 10 * time.Second

// A DiskState says whether a data directory takes writes, and when it will be full.
type DiskState struct {
	Path    string
	Full    bool
	FullIn  time.Duration // at the rate of the last minutes
	Filling bool          // FullIn is known
	Foreign bool          // most of the growth is outside the logs
	vfs.DiskActivity
}

// Stalled reports whether the disk has stopped answering.
func (s DiskState) Stalled() bool { return s.Waiting >= stalledAfter }

// TakesWrites reports whether the disk is neither full nor stalled, and has not refused a write lately.
func (s DiskState) TakesWrites() bool { return !s.Full && !s.Stalled() && s.Refused == nil }

// DiskStates describes the data directories, in the order of log.dirs. It never waits for a disk.
func (m *Manager) DiskStates() []DiskState {
	states := make([]DiskState, 0, len(m.o.Dirs))
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		states = append(states, m.diskState(d))
	}
	return states
}

func (m *Manager) diskState(d *dataDir) DiskState {
	s := DiskState{Path: d.path, Full: d.disk.full.Load(), DiskActivity: m.watched.Disk(d.path).Activity()}
	if f := d.disk.forecast.Load(); f != nil {
		s.FullIn, s.Filling, s.Foreign = f.fullIn, f.filling, f.foreign
	}
	return s
}

// OfflineCauses returns why each data directory is offline, or nil for it, in the order of log.dirs. It never waits for a disk.
func (m *Manager) OfflineCauses() []error {
	causes := make([]error, 0, len(m.o.Dirs))
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		causes = append(causes, d.offline())
	}
	return causes
}

// CheckServes returns an error if every data directory is offline or stalled. A full one still serves reads and deletions.
func (m *Manager) CheckServes() error {
	var causes []error
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		if err := d.offline(); err != nil {
			causes = append(causes, fmt.Errorf("the log directory %s is offline: %w", d.path, err))
		} else if s := m.diskState(d); s.Stalled() {
			causes = append(causes, fmt.Errorf("the disk of %s has not finished a write for %v", d.path, s.Waiting.Round(time.Second)))
		} else {
			return nil
		}
	}
	return errors.Join(causes...)
}

// retestRefusal ends the refusal of a disk once no other has followed it for one check, and a new file can be written.
func (m *Manager) retestRefusal(d *dataDir) {
	disk := m.watched.Disk(d.path)
	refusal := disk.Activity().Refused
	if refusal == nil || time.Since(refusal.At) < millis(m.o.Disk.CheckMs) {
		return
	}
	name := path.Join(d.path, retestFile+".tmp")
	err := d.tryFile(name)
	if removeErr := d.fs.Remove(name); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	if err == nil {
		disk.ForgetRefusal(refusal)
	} else if !vfs.Exhausted(err) {
		m.log.Warn("cannot write a test file to a log directory that has refused a write", "directory", d.path, "error", err)
	}
}

// retestFile differs from probeFile, because another goroutine writes that.
const retestFile = ".quire-retest"
