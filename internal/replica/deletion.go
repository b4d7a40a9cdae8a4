package replica

import (
	"context"
	"errors"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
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
	return offset, s.log.RequestStart(offset, private.CauseRequest)
}

// commitLogStart deletes the records below offset, and returns once the leader's log starts there or later.
func (p *Partition) commitLogStart(ctx context.Context, offset Offset) error {
	backoff := timing.Backoff{Max: time.Second}
	for {
		if err := p.CheckLeader(-1); err != nil {
			return err
		}
		if p.startsAt(offset) {
			return p.state.Load().rules().storeStart(p)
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
	return min(s.log.StartOffset(), s.rules().permitted(p, s).Start) >= offset
}

// AwaitLogStart is commitLogStart, and then waits until the log of every live follower starts at offset or later.
func (p *Partition) AwaitLogStart(ctx context.Context, offset Offset) error {
	if err := p.commitLogStart(ctx, offset); err != nil {
		return err
	}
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

// wakeDeletions lets AwaitLogStart see that a follower is no longer live. If it was outside the ISR, its partition does not change.
func (m *Manager) wakeDeletions() {
	for _, p := range m.known() {
		if meta := p.state.Load().meta; meta != nil && len(meta.ISR) < len(meta.Replicas) {
			p.waiters.wake()
		}
	}
}
