package replica

import (
	"context"
	"errors"
	"slices"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// This file gathers the facts for review.go, and carries out the duties of completeness.go.

var (
	errLossUnrecorded = errors.New("its log lost records, and the controller has not recorded that yet")
	errLogMissing     = errors.New("its log is missing or cannot be opened, and the controller has not recorded that yet")
)

// placeOf returns how the metadata sees this broker's replica: as one of the last five events.
func (m *Manager) placeOf(meta *metadata.Partition) event {
	self := m.o.NodeID
	s := standing{
		withOthers: meta.KnownComplete(self) && len(meta.ISR)+len(meta.ELR) > 1,
		leads:      meta.Leader == self,
		hasLeader:  meta.Leader >= 0,
	}
	s.recordable, s.recorded = m.lossInMetadata(meta)
	return s.place()
}

// directoryOnline reports whether the metadata has this broker's replica in one of its present directories.
func (m *Manager) directoryOnline(meta *metadata.Partition) bool {
	self := m.image.Load().Broker(m.o.NodeID)
	return self == nil || self.HasOnline(meta.Directory(self.ID))
}

// mayOpenLog is false while a missing log must not be recreated. After a crash, the empty log would pass for the old one. keeps I6
func (p *Partition) mayOpenLog(meta *metadata.Partition) bool {
	if p.m.o.Logs.Log(p.tp) != nil {
		return true
	}
	place := p.m.placeOf(meta)
	return place != counted && place != candidate
}

// review raises the events of s.meta and of log, which is nil, s.log or its successor. mu is held.
func (p *Partition) review(s *state, log *storage.Log) {
	var events []event
	if s.leaderEpoch != s.meta.LeaderEpoch {
		events = append(events, newEpoch)
		s.formerEnd = 0
	}
	if log != nil && log != s.log {
		events = append(events, p.examine(s, log).events()...)
	}
	if slices.Contains(events, foundLossInUse) {
		s.formerEnd = max(s.formerEnd, s.log.EndOffset())
	}
	place := p.m.placeOf(s.meta)
	for _, e := range append(events, place) {
		s.completeness = s.completeness.next(e)
	}

	wasOffline := s.duties.offline
	s.duties = s.completeness.duties(place)
	if s.duties.offline && !wasOffline {
		guard.LogIncomplete.Error(p.m.o.Log, "a partition is offline",
			"partition", p.tp.String(), "epoch", s.meta.LeaderEpoch, "error", errLossUnrecorded)
	}
}

// examine returns what is known of a log that was just opened, and that is to replace s.log.
func (p *Partition) examine(s *state, log *storage.Log) openedLog {
	loss := p.m.o.Logs.Shortfall(p.tp).Kind // of LostUnflushed, the broker's registration has told the controller
	_, impossibleEpoch := impossibleEpochStart(log, s.meta.LeaderEpoch)
	empty := log.EndOffset() == log.StartOffset()
	return openedLog{
		shorter:     s.log != nil && log.EndOffset() < s.log.EndOffset(),
		usedInEpoch: s.usedIn == s.meta.LeaderEpoch,
		lostOnDisk:  loss == logdir.LostFlushed || loss == logdir.LostLog || (impossibleEpoch && len(s.meta.Replicas) > 1),
		recreated:   s.log == nil && empty && loss == logdir.NoLoss && !vouches(log) && !p.m.directoryOnline(s.meta),
	}
}

// mayVouch reports whether a log that was just opened may keep its marks. keeps I18
func (p *Partition) mayVouch(s *state, log *storage.Log) bool {
	return p.m.o.Logs.Shortfall(p.tp).Kind == logdir.NoLoss && len(p.examine(s, log).events()) == 0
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
