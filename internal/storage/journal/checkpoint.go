package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// checkpointAt is the number of sealed files at which a checkpoint begins. The other files take the appends meanwhile.
	checkpointAt = filesMax / 2
	// flushesMax bounds the logs that a checkpoint flushes at once.
	flushesMax = 16
	// checkpointPause follows a failed checkpoint.
	checkpointPause = 5 * time.Second
)

// checkpointIfDue starts a checkpoint in the background. mu is held.
func (j *Journal) checkpointIfDue() {
	due := len(j.sealed) >= checkpointAt || j.tainted
	if !due || j.releasing || j.closed || time.Now().Before(j.retryAt) {
		return
	}
	j.releasing = true
	j.background.Go(func() {
		j.checkpointing.Lock()
		err := j.checkpoint()
		j.checkpointing.Unlock()
		j.mu.Lock()
		j.releasing = false
		if err != nil {
			j.retryAt = time.Now().Add(checkpointPause)
		}
		j.mu.Unlock()
		if err != nil {
			j.o.Log.Warn("cannot free space in the journal: once it is full, durable logs are slower", "directory", j.o.Dir, "error", err)
			return
		}
		j.o.Checkpointed()
	})
}

// checkpoint turns the sealed files into spare ones, and removes those if they are tainted. checkpointing is held. keeps J3
func (j *Journal) checkpoint() error {
	j.mu.Lock()
	files, streams := slices.Clone(j.sealed), map[*Stream]bool{}
	for _, f := range files {
		maps.Copy(streams, f.streams)
	}
	j.mu.Unlock()
	var flushes errgroup.Group
	flushes.SetLimit(flushesMax)
	for s := range streams {
		flushes.Go(s.flush)
	}
	if err := flushes.Wait(); err != nil {
		return err
	}
	for _, f := range files {
		if err := j.retire(f); err != nil {
			return err
		}
		j.mu.Lock()
		j.sealed, j.spares, f.streams = j.sealed[1:], append(j.spares, f), nil
		j.pausedUntil = time.Time{}
		j.mu.Unlock()
	}
	return j.removeTainted()
}

// flush returns nil once the log needs none of the entries that the stream has now.
func (s *Stream) flush() error {
	if s.isForgotten() {
		return nil
	}
	if s.owner.Flush == nil {
		return fmt.Errorf("the journal has records of %s, whose log is not open", s.partition)
	}
	if err := s.owner.Flush(); err != nil && !s.isForgotten() {
		return err
	}
	return nil
}

func (s *Stream) isForgotten() bool {
	s.j.mu.Lock()
	defer s.j.mu.Unlock()
	return s.forgotten
}

// Purge removes all files if one can have a byte of these logs, or if an earlier call has failed. It first flushes the logs that have
// entries, so an error may be that of any log. keeps J7
func (j *Journal) Purge(logs ...TopicPartition) error {
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	j.mu.Lock()
	g, closed := j.pending, j.closed
	j.mu.Unlock()
	if closed {
		return errClosed
	}
	if g != nil {
		j.await(g)
	}
	j.turn <- struct{}{} // no group is being written
	j.mu.Lock()
	found := j.tainted || slices.ContainsFunc(logs, func(tp TopicPartition) bool { return j.added[tp] })
	j.mu.Unlock()
	<-j.turn
	if !found {
		return nil
	}
	return j.removeAll()
}

// removeAll durably removes the files that exist now. checkpointing is held.
func (j *Journal) removeAll() error {
	j.turn <- struct{}{}
	j.seal()
	j.mu.Lock()
	j.added, j.tainted = map[TopicPartition]bool{}, true
	j.mu.Unlock()
	<-j.turn
	return j.checkpoint()
}

// removeTainted durably removes the spare files if they are tainted. All tainted files must be spare. checkpointing is held.
func (j *Journal) removeTainted() error {
	j.mu.Lock()
	spares, tainted := j.spares, j.tainted
	j.tainted = tainted && len(spares) > 0
	j.mu.Unlock()
	if !tainted || len(spares) == 0 {
		return nil
	}
	for _, f := range spares {
		if err := j.o.FS.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		return err
	}
	j.mu.Lock()
	j.spares, j.files, j.tainted = nil, j.files-len(spares), false
	j.mu.Unlock()
	var err error
	for _, f := range spares {
		err = errors.Join(err, f.Close())
	}
	return err
}
