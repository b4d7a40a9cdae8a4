package replica

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// This file brings the starts of the replicas together where no deletion does: when a partition gets its first limits, and when it
// leaves remote storage.

// BackfillDue has a value about once a second while the log of a follower has LeftRemote. It serves one receiver.
func (m *Manager) BackfillDue() <-chan struct{} { return m.backfillDue }

// runLimitReviews calls reviewLimits whenever it may have work.
func (m *Manager) runLimitReviews() {
	var retry <-chan time.Time
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.limits.due:
		case <-retry:
		}
		retry = nil
		if m.reviewLimits() {
			retry = time.After(limitsRetryPause)
		}
		if err := m.CommitLimits(m.ctx); err != nil {
			m.o.Log.Debug("cannot store the limits of logs in the metadata", "error", err)
		}
		if m.CommitFailure() != nil {
			m.awaitController()
		}
	}
}

// awaitController ends a CommitFailure once the controller answers, because the next proposal may be far off.
func (m *Manager) awaitController() {
	for m.CommitFailure() != nil && timing.Sleep(m.ctx, limitsRetryPause) {
		if m.AwaitLimits(m.ctx) == nil {
			m.limits.failure.Store(nil)
		}
	}
}

// AwaitLimits returns once this broker has all limits that were committed before the call. Its wait is bounded.
func (m *Manager) AwaitLimits(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return m.o.ProposeLimits(ctx, &private.LimitsRequest{Broker: m.o.NodeID, BrokerEpoch: m.o.BrokerEpoch()})
}

// reviewLimits proposes the limits that no deletion asks for, and reports whether there were any.
func (m *Manager) reviewLimits() (pending bool) {
	for _, p := range m.eligibleForLimits() {
		if s := p.state.Load(); p.lacksLimits(s) {
			pending = p.reviewLimits(s) == nil || pending // an error has failed the log, and reopening it begins a new review
		}
	}
	return pending
}

// lacksLimits reports whether the metadata does not say yet where this replica's log starts.
func (p *Partition) lacksLimits(s *state) bool {
	return s.healthy() && (s.log.LeftRemote() || s.mayTakeFirstLimits())
}

// reviewLimits is for a partition that lacksLimits.
func (p *Partition) reviewLimits(s *state) error {
	switch {
	case s.mayTakeFirstLimits():
		return p.proposeFirstLimits(s)
	case s.leading:
		p.proposeLimits(s, storage.Limits{Start: s.log.FirstBaseOffset(), Cause: storage.CauseLeftRemote})
	default:
		signal(p.m.backfillDue)
	}
	return nil
}
