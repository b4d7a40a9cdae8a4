package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// This file raises the events of completeness.go, and carries out its duties.

var (
	errLossUnrecorded = errors.New("its log lost records, and the controller has not recorded that yet")
	errLogMissing     = errors.New("its log is missing or cannot be opened, and the controller has not recorded that yet")
)

// placeOf returns how the metadata sees this broker's replica: as one of the last five events.
func (m *Manager) placeOf(meta *metadata.Partition) event {
	img, self := m.image.Load(), m.o.NodeID
	recordsLoss := len(meta.Replicas) > 1 && img.MetadataVersion() >= metadata.DirectoriesLevel
	switch {
	case meta.KnownComplete(self) && len(meta.ISR)+len(meta.ELR) > 1:
		return counted
	case meta.Leader == self && recordsLoss:
		return counted
	case meta.Leader == self:
		return soleLeader
	case meta.Leader >= 0:
		return following
	case recordsLoss && m.directoryOnline(meta):
		return candidate
	}
	return setAside
}

// directoryOnline reports whether the metadata has this broker's replica in one of its present directories.
func (m *Manager) directoryOnline(meta *metadata.Partition) bool {
	self := m.image.Load().Broker(m.o.NodeID)
	return self == nil || self.HasOnline(meta.Directory(self.ID))
}

// mayPredateAssignment reports whether the log may be a compacted one of an earlier assignment, on which no election relies.
// The cleaner keeps tombstones and markers only for assigned replicas. A broker that misses the move of a partition off it and
// back still has its old log, and would never fetch the tombstones and markers that expired in between.
func (p *Partition) mayPredateAssignment(meta *metadata.Partition) bool {
	return meta.NewlyAssigned(p.nodeID) && p.m.o.ConfigFor(p.m.image.Load(), p.tp.Topic).Compact
}

// mayOpenLog is false while a missing log must not be recreated. After a crash, the empty log would pass for the old one. keeps I6
func (p *Partition) mayOpenLog(meta *metadata.Partition) bool {
	if p.m.o.Logs.Log(p.tp) != nil || p.mayPredateAssignment(meta) {
		return true
	}
	place := p.m.placeOf(meta)
	return place != counted && place != candidate
}

// review raises the events of s.meta and of log, which is nil, s.log or its successor. mu is held.
func (p *Partition) review(s *state, log *storage.Log) {
	raise := func(e event) { s.completeness = s.completeness.next(e) }
	epochChanged := s.leaderEpoch != s.meta.LeaderEpoch
	if epochChanged {
		raise(newEpoch)
		s.formerEnd = 0
	}
	if !p.mayPredateAssignment(s.meta) {
		raise(assignmentKept)
	} else if epochChanged {
		raise(assignedAnew)
	}
	if log != nil && log != s.log {
		shorter := s.log != nil && log.EndOffset() < s.log.EndOffset()
		if shorter && s.usedIn == s.meta.LeaderEpoch {
			raise(foundLossInUse)
			s.formerEnd = max(s.formerEnd, s.log.EndOffset())
		} else if shorter || p.lostOnDisk(s, log) {
			raise(foundLoss)
		}
	}
	place := p.m.placeOf(s.meta)
	raise(place)

	wasOffline := s.duties.offline
	s.duties = s.completeness.duties(place)
	if s.duties.offline && !wasOffline {
		p.m.o.Log.Error("a partition is offline", "partition", p.tp.String(), "epoch", s.meta.LeaderEpoch, "error", errLossUnrecorded)
	}
}

// lostOnDisk reports whether the files of a log that was just opened show a loss of which the controller may not know.
func (p *Partition) lostOnDisk(s *state, log *storage.Log) bool {
	switch p.m.o.Logs.Loss(p.tp).Kind {
	case logdir.LostFlushed, logdir.LostLog:
		return true
	case logdir.LostUnflushed: // the registration has told the controller of the unclean shutdown
		return false
	}
	// An earlier run may have recreated the log, and crashed before it stored the mark.
	empty := log.EndOffset() == log.StartOffset()
	return s.log == nil && empty && !p.m.directoryOnline(s.meta)
}

// storeLossMark sets or removes the mark by which a start knows that log, which may be nil, lost records.
func (p *Partition) storeLossMark(log *storage.Log, marked bool) {
	if log == nil {
		return
	}
	if err := log.SetLossMark(marked); err != nil && marked {
		p.m.o.Log.Error("cannot record that a log lost records: after a restart it may be elected",
			"partition", p.tp.String(), "error", err)
	} else if err != nil {
		p.m.o.Log.Warn("cannot remove the mark of a log that lost records", "partition", p.tp.String(), "error", err)
	}
}

// emptyLeftOver empties a left-over log once another replica leads. Until then it may be the best copy that is left.
// This broker has not fetched in the current leader epoch, so the leader cannot be adding it to the ISR. mu is held. keeps I10
func (p *Partition) emptyLeftOver(s *state, log *storage.Log) error {
	if end := log.EndOffset(); end > log.StartOffset() {
		if s.leader < 0 {
			return nil
		}
		p.m.o.Log.Info("copying a compacted partition again: it was assigned to this broker anew, and the old log may lack tombstones",
			"partition", p.tp.String(), "end", end)
		p.highWatermark.Store(0)
		if err := p.m.o.Logs.TruncateFullyAndStartAt(p.tp, 0); err != nil {
			return fmt.Errorf("emptying the log of an earlier assignment: %w", err)
		}
	}
	p.settle(s, emptied)
	return nil
}

// settle raises an event that comes with neither new metadata nor a new log. mu is held.
func (p *Partition) settle(s *state, e event) {
	s.completeness = s.completeness.next(e)
	s.duties = s.completeness.duties(p.m.placeOf(s.meta))
}

// checkRefilled lets an overstated follower report its directory once it has reached its former end, or the end of its leader's log.
// A leader with a shorter log finds that the former one has diverged. keeps I15
func (f *fetcher) checkRefilled(ctx context.Context, item *fetchItem, highWatermark Offset) error {
	p := item.p
	asked := p.state.Load()
	if asked.completeness != overstated {
		return nil
	}
	end := asked.log.EndOffset()
	if end < min(asked.formerEnd, highWatermark) {
		return nil
	}
	if end < asked.formerEnd {
		if leaderEnd, err := f.listOffset(ctx, item, latestOffset); err != nil || end < leaderEnd {
			return err
		}
	}
	return p.change(func(s *state) error {
		if !s.healthy() || s.log != asked.log || s.leaderEpoch != item.sent.leaderEpoch {
			return errOutdated
		}
		p.settle(s, refilled)
		p.storeLossMark(s.log, s.duties.marked)
		signal(p.m.directoriesDue)
		return nil
	})
}
