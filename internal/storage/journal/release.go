package journal

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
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
	err := j.release()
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

// release seals, releases and removes the files whose time has come. releasing is held.
func (j *Journal) release() error {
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
		if err := j.releaseOldest(f); err != nil {
			return errors.Join(err, j.removeUnused())
		}
	}
	return j.removeUnused()
}

// releaseOldest durably removes f. After an error it can be called again. releasing is held. keeps J3
func (j *Journal) releaseOldest(f *file) error {
	if err := j.park(f); err != nil {
		return err
	}
	if err := j.removeDurably(f.path); err != nil {
		return err
	}
	j.mu.Lock()
	f.waiting = nil
	j.sealed = j.sealed[1:]
	j.pausedUntil = time.Time{}
	j.mu.Unlock()
	return vfs.Free(f.File)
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
