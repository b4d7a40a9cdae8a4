package journal

import (
	"maps"

	"golang.org/x/sync/errgroup"
)

// A Position is a point in the writes to a journal. The zero value is none.
type Position struct {
	j     *Journal
	group serial
}

// In reports whether p is a position of j.
func (p Position) In(j *Journal) bool { return p.j == j }

// After returns the position after all that the logs have added so far.
func (j *Journal) After(logs ...TopicPartition) Position {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := Position{j: j}
	for _, tp := range logs {
		p.group = max(p.group, j.lastGroupOf(tp))
	}
	return p
}

// lastGroupOf returns the last group that may have bytes of a log. The files of the last run count as group 0. mu is held.
func (j *Journal) lastGroupOf(tp TopicPartition) serial {
	if s := j.streams[tp]; s != nil {
		return max(s.last, j.former[tp])
	}
	return j.former[tp]
}

// oldestGroup returns the oldest group whose bytes are in a file, or may get there. mu is held.
func (j *Journal) oldestGroup() serial {
	oldest := j.finished + 1
	for f := range j.filesInUse {
		oldest = min(oldest, f.first)
	}
	return oldest
}

// Logs lists the logs that have added entries which a file may still have.
func (j *Journal) Logs() (logs []TopicPartition) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for tp := range j.former {
		logs = append(logs, tp)
	}
	for tp := range j.streams {
		if _, listed := j.former[tp]; !listed {
			logs = append(logs, tp)
		}
	}
	return logs
}

// Expire says that a log has deleted records. What it has added so far leaves the files within ExpiryMax. keeps J8
func (j *Journal) Expire(tp TopicPartition) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.expire(j.lastGroupOf(tp))
}

// expire makes the files with bytes of this group or of earlier ones go soon. mu is held.
func (j *Journal) expire(group serial) {
	j.expired = max(j.expired, group)
	j.checkpoint()
}

// Purge returns when no file has a byte that was added before p, other than the parked entries of logs that are not open. It removes
// all files if it must remove one, so one call does the work for all earlier positions. An error may be that of any log. keeps J7
func (j *Journal) Purge(p Position) error {
	j.mu.Lock()
	closed, pending := j.closed, j.pending
	done := j.oldestGroup() > p.group && len(j.obsolete) == 0
	j.mu.Unlock()
	switch {
	case closed:
		return errClosed
	case done:
		return nil
	case pending != nil:
		j.await(pending)
	}
	j.releasing.Lock()
	defer j.releasing.Unlock()
	j.mu.Lock()
	purgedMeanwhile := j.oldestGroup() > p.group
	j.mu.Unlock()
	if purgedMeanwhile {
		return j.removeUnused()
	}
	return j.removeAll()
}

// removeAll flushes the logs, and durably removes the files that exist now. releasing is held.
func (j *Journal) removeAll() error {
	streams := map[*Stream]serial{}
	j.turn <- struct{}{}
	j.seal()
	j.mu.Lock()
	j.expire(j.finished)
	for _, f := range j.sealed {
		maps.Copy(streams, f.waiting)
	}
	j.mu.Unlock()
	<-j.turn
	var flushes errgroup.Group
	flushes.SetLimit(flushesMax)
	for s := range streams {
		flushes.Go(s.flush)
	}
	if err := flushes.Wait(); err != nil {
		return err
	}
	return j.release()
}
