package journal

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"
)

// releaseDue reports whether release has work. mu is held.
func (j *Journal) releaseDue() bool {
	return j.sealDue() || j.releasable() != nil || len(j.obsolete) > 0 || len(j.spares) > 0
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

// releaseOldest takes f out of what a start reads.
// After an error it can be called again. releasing is held.
func (j *Journal) releaseOldest(f *file) error {
	if err := j.park(f); err != nil {
		return err
	}
	if spare := path.Join(j.o.Dir, f.id.spareName()); f.path != spare {
		if err := j.o.FS.Rename(f.path, spare); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		f.path = spare
	}
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	f.waiting = nil
	j.sealed = j.sealed[1:]
	j.spares = append(j.spares, f)
	return nil
}

// removeUnused durably removes the spare files, and the parked entries that no log needs. releasing is held.
func (j *Journal) removeUnused() error {
	j.mu.Lock()
	spares := slices.Clone(j.spares)
	paths := slices.Clone(j.obsolete)
	obsolete := len(paths)
	j.mu.Unlock()
	for _, f := range spares {
		paths = append(paths, f.path)
	}
	if len(paths) == 0 {
		return nil
	}
	for _, name := range paths {
		if err := j.o.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		return err
	}
	j.mu.Lock()
	j.spares = slices.DeleteFunc(j.spares, func(f *file) bool { return slices.Contains(spares, f) })
	j.obsolete, j.files = j.obsolete[obsolete:], j.files-len(spares)
	j.pausedUntil = time.Time{}
	oldest := j.oldestGroup()
	maps.DeleteFunc(j.former, func(_ TopicPartition, last serial) bool { return last < oldest })
	j.mu.Unlock()
	var err error
	for _, f := range spares {
		err = errors.Join(err, f.Close())
	}
	return err
}
