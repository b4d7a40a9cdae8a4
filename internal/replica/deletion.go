package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// DeleteRecords is RaiseLogStart, and returns once the leader has deleted the records. It does not wait for the followers.
func (p *Partition) DeleteRecords(ctx context.Context, offset Offset) (lowWatermark Offset, err error) {
	if lowWatermark, err = p.RaiseLogStart(offset); err != nil {
		return lowWatermark, err
	}
	return lowWatermark, p.commitLogStart(ctx, lowWatermark)
}

// storeLogStart makes the log start offset of a durable log survive a power cut. One write covers all logs of its directory.
func (p *Partition) storeLogStart() error {
	if p.state.Load().hasLimits {
		return nil
	}
	if err := p.m.o.Logs.StoreDurableStart(p.tp); err != nil {
		return &OfflineError{p.tp, err}
	}
	return nil
}

// RaiseLogStart begins to delete the records below offset, or below the high watermark if offset is -1. An offset above the high
// watermark gives a *storage.OutOfRangeError. AwaitLogStart completes it, for many partitions at once.
func (p *Partition) RaiseLogStart(offset Offset) (lowWatermark Offset, err error) {
	if err := p.CheckLeader(-1); err != nil {
		return -1, err
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	s := p.state.Load()
	if err := p.check(s, -1); err != nil {
		return -1, err
	}
	hw := p.HighWatermark()
	if offset == -1 {
		offset = hw
	}
	if offset < 0 || offset > hw {
		return -1, &storage.OutOfRangeError{Partition: p.tp, Offset: offset, Start: s.log.StartOffset(), End: hw}
	}
	offset = max(offset, s.log.StartOffset())
	err = s.log.WithLock(func(locked storage.Locked) error { return locked.RaiseStart(offset, private.CauseRequest) })
	if err == nil {
		p.permitted(s, storage.Limits{Start: offset, Cause: private.CauseRequest}) // the log may have started there before it had limits
	}
	return offset, err
}

// commitLogStart deletes the records below offset, and returns once the leader's log starts there or later.
func (p *Partition) commitLogStart(ctx context.Context, offset Offset) error {
	backoff := timing.Backoff{Max: time.Second}
	for {
		if err := p.CheckLeader(-1); err != nil {
			return err
		}
		if p.startsAt(offset) {
			return p.storeLogStart()
		}
		if _, err := p.RaiseLogStart(offset); err != nil {
			return err
		}
		err := p.m.CommitLimits(ctx)
		if !p.startsAt(offset) && !backoff.Wait(ctx, nil) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// startsAt reports whether the records below offset are deleted: in the log, and in the metadata if that keeps limits.
func (p *Partition) startsAt(offset Offset) bool {
	s := p.state.Load()
	return min(s.log.StartOffset(), p.permitted(s, storage.Limits{}).Start) >= offset
}

// AwaitLogStart is commitLogStart, and then waits until the log of every live follower starts at offset or later, and no
// election can undo that. keeps I19
func (p *Partition) AwaitLogStart(ctx context.Context, offset Offset) error {
	if err := p.commitLogStart(ctx, offset); err != nil {
		return err
	}
	if err := p.awaitFollowersStart(ctx, offset); err != nil || p.state.Load().hasLimits {
		return err
	}
	return p.rememberLogStart(ctx, offset)
}

func (p *Partition) awaitFollowersStart(ctx context.Context, offset Offset) error {
	return p.await(ctx, func() (bool, error) {
		if err := p.CheckLeader(-1); err != nil {
			return false, err
		}
		img := p.m.image.Load()
		for _, f := range p.Followers() {
			b := img.Broker(f.ID)
			if b.Active() && b.HasOnline(p.Metadata().Directory(f.ID)) && f.LogStart < offset {
				return false, nil
			}
		}
		return true, nil
	})
}

// The rest of this file is for partitions without limits. There, a replica that is away misses a DeleteRecords. It can still be elected,
// so the controller remembers the log start offset for it.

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
	if s.hasLimits || start <= s.log.StartOffset() {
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
