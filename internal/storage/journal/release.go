package journal

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A file system that discards freed blocks can hold up all fsyncs while it frees a whole file. So the checkpoint frees a file in steps.
const (
	shrinkStep = 1 << 20
	// shrinkTimeMax bounds the time in which a release begins steps, because a purge may be waiting.
	shrinkTimeMax = 200 * time.Millisecond
)

// releaseDue reports whether release has work. mu is held.
func (j *Journal) releaseDue() bool {
	return j.sealDue() || j.releasable() != nil || len(j.obsolete) > 0
}

// sealDue reports whether the current file has been written for a whole cycle. mu is held.
func (j *Journal) sealDue() bool { return j.current != nil && j.current.due <= j.schedule.now }

// releasable returns the oldest file if it waits for no open log. mu is held. keeps J3
func (j *Journal) releasable() *file {
	if len(j.sealed) == 0 {
		return nil
	}
	for s := range j.sealed[0].waiting {
		if s.state == streamOpen {
			return nil
		}
	}
	return j.sealed[0]
}

func (j *Journal) releaseOnSchedule() {
	j.releasing.Lock()
	err := j.release(time.Now().Add(shrinkTimeMax))
	j.releasing.Unlock()
	j.mu.Lock()
	warn := err != nil && j.retryAt.IsZero()
	report := err == nil && j.schedule.now >= j.reportAt
	if report {
		j.reportAt = j.schedule.now + 1
	}
	j.mu.Unlock()
	if warn {
		j.o.Log.Warn("cannot remove old records from the journal; once it is full, durable logs are slower",
			"directory", j.o.Dir, "error", err)
	}
	if report {
		j.o.Checkpointed()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.releaseStarted, j.retryAt = false, time.Time{}
	if err != nil {
		j.retryAt = time.Now().Add(retryPause)
	}
	j.checkpoint()
}

// release seals, releases and removes the files whose time has come. Until stepsEnd, it frees them in steps. releasing is held.
func (j *Journal) release(stepsEnd time.Time) error {
	j.mu.Lock()
	sealDue := j.sealDue()
	j.mu.Unlock()
	if sealDue {
		j.turn <- struct{}{}
		j.seal()
		<-j.turn
	}
	for range filesMax {
		j.mu.Lock()
		f := j.releasable()
		j.mu.Unlock()
		if f == nil {
			break
		}
		if err := j.releaseOldest(f, stepsEnd); err != nil {
			return errors.Join(err, j.removeUnused())
		}
	}
	return j.removeUnused()
}

// releaseOldest durably removes f. After an error it can be called again. releasing is held. keeps J3
func (j *Journal) releaseOldest(f *file, stepsEnd time.Time) error {
	if err := j.park(f); err != nil {
		return err
	}
	if err := j.removeDurably(f.path); err != nil {
		return err
	}
	j.mu.Lock()
	f.waiting = nil
	j.sealed = j.sealed[1:]
	j.mu.Unlock()
	j.shrink(f, stepsEnd)
	j.mu.Lock()
	j.pausedUntil = time.Time{}
	j.mu.Unlock()
	return f.Close()
}

// releaseAwaited reports whether a stop, a journal without room, or the next file waits for the running release.
func (j *Journal) releaseAwaited() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.closed || !j.pausedUntil.IsZero() || j.releaseDue()
}

// shrink frees a removed file in steps, while there is time for that. keeps J11
func (j *Journal) shrink(f *file, deadline time.Time) {
	for size := f.size - f.size%shrinkStep; size > 0 && time.Now().Before(deadline) && !j.releaseAwaited(); size -= shrinkStep {
		if err := vfs.ShrinkRemoved(f.File, int64(size)); err != nil {
			j.o.Log.Debug("cannot free a removed journal file in steps", "error", err)
			return
		}
	}
}

// removeUnused durably removes the obsolete files, and forgets the former logs that no file has. releasing is held.
func (j *Journal) removeUnused() error {
	j.mu.Lock()
	paths := slices.Clone(j.obsolete)
	j.mu.Unlock()
	if len(paths) > 0 {
		if err := j.removeDurably(paths...); err != nil {
			return err
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.obsolete = j.obsolete[len(paths):]
	oldest := j.oldestGroup()
	maps.DeleteFunc(j.former, func(_ TopicPartition, last serial) bool { return last < oldest })
	return nil
}

func (j *Journal) removeDurably(paths ...string) error {
	for _, name := range paths {
		if err := j.o.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return j.o.FS.SyncDir(j.o.Dir)
}
