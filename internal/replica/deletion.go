package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/storage"
)

// A replica that is away misses a DeleteRecords. It can still be elected, so the controller remembers the log start offset for it.

// rememberLogStart returns once each replica has offset as its log start, or will learn it from the metadata.
// The live ones must have it already. keeps I19
func (p *Partition) rememberLogStart(ctx context.Context, offset Offset) error {
	backoff := timing.Backoff{Max: time.Second}
	for {
		deletion, needed := p.missedDeletion(offset)
		if err := p.CheckLeader(deletion.LeaderEpoch); err != nil || !needed {
			return err
		}
		report := &logelection.Report{Broker: p.nodeID, BrokerEpoch: p.m.o.BrokerEpoch(), Deletions: []logelection.Deletion{deletion}}
		err := p.m.o.ReportLogs(ctx, report)
		if err == nil || errors.Is(err, logelection.ErrNoComparison) {
			return nil
		}
		if !backoff.Wait(ctx, nil) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// missedDeletion reports whether a replica may not know that the log starts at offset.
func (p *Partition) missedDeletion(offset Offset) (_ logelection.Deletion, missed bool) {
	s := p.state.Load()
	missed = slices.ContainsFunc(p.Followers(), func(f Follower) bool { return f.LogStart < offset })
	return logelection.Deletion{TopicID: p.id, Partition: p.tp.Partition, LeaderEpoch: s.leaderEpoch, Start: offset}, missed && offset > 0
}

// applyRememberedLogStart has a new leader delete the records that the partition deleted without it. mu is held. keeps I19
func (p *Partition) applyRememberedLogStart(s *state) error {
	deleted := s.meta.LastISR().Deleted
	start := min(deleted.Start, s.log.EndOffset())
	if start <= s.log.StartOffset() {
		return nil
	}
	if err := s.log.CheckEpochs(); err != nil {
		return err
	}
	epochs := s.log.Epochs()
	if i := slices.IndexFunc(epochs, func(e storage.EpochEntry) bool { return e.Epoch > deleted.Epoch }); i >= 0 {
		start = min(start, epochs[i].StartOffset) // an unclean election has given the other offsets to new records
	}
	p.raiseHighWatermark(start)
	_, err := s.log.DeleteRecords(start)
	return err
}
