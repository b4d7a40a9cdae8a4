package replica

import (
	"context"
	"errors"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// This file brings the starts of the replicas together where no deletion does: when a partition gets its first limits, when it leaves
// remote storage, and when a follower returns to a partition without limits.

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
	if !m.o.KeepsLimits(m.image.Load()) {
		return false
	}
	for _, p := range m.known() {
		if s := p.state.Load(); p.lacksLimits(s) {
			pending = p.reviewLimits(s) == nil || pending // an error has failed the log, and reopening it begins a new review
		}
	}
	if err := m.CommitLimits(m.ctx); err != nil {
		m.o.Log.Debug("cannot store the limits of logs in the metadata", "error", err)
	}
	return pending
}

// lacksLimits reports whether the metadata does not say yet where this replica's log starts.
func (p *Partition) lacksLimits(s *state) bool {
	if !s.healthy() {
		return false
	}
	return s.log.LeftRemote() || (!s.hasLimits && s.leading && len(s.meta.ISR) == len(s.meta.Replicas))
}

// reviewLimits is for a partition that lacksLimits.
func (p *Partition) reviewLimits(s *state) error {
	var want storage.Limits
	switch {
	case !s.leading:
		signal(p.m.backfillDue)
		return nil
	case s.log.LeftRemote():
		want.Start, want.Cause = s.log.FirstBaseOffset(), storage.CauseLeftRemote
	case !s.hasLimits:
		want.PurgedTo = max(min(p.m.o.Logs.CleanedTo(p.tp), p.HighWatermark()), 0)
		for _, f := range p.Followers() {
			if f.LogStart < 0 { // it has yet to pass checkStart
				return nil
			}
			want.Start = max(want.Start, f.LogStart)
		}
	}
	return s.log.WithLock(func(storage.Locked) error { // a deletion that needed no proposal may still be running
		p.proposeLimits(s, want)
		return nil
	})
}

// checkStart compares the start that a follower has found in its files with its leader's. A later one would delete records on all
// replicas once this one leads. It stands only if retention or local retention explains it, which Kafka applies on each replica.
func (f *fetcher) checkStart(ctx context.Context, item *fetchItem) error {
	p := item.p
	s := p.state.Load()
	if !p.startUnchecked.Load() || s.hasLimits || item.leaderStart < 0 {
		return nil
	}
	start, config := s.log.StartOffset(), s.log.Config()
	explained := start <= item.leaderStart || (config.Delete && 0 <= config.RetentionBytes && config.RetentionBytes <= s.log.Size())
	explained = explained || (!config.Tiered && mayHaveLeftRemote(p.m.image.Load(), p.tp.Topic))
	if !explained && config.Delete && config.RetentionMs >= 0 {
		firstKept, err := f.listOffset(ctx, item, max(time.Now().UnixMilli()-config.RetentionMs, 0))
		if err != nil && !errors.Is(err, errNoOffset) {
			return err
		}
		explained = err != nil || start <= firstKept
	}
	return p.change(func(s *state) error {
		if !s.healthy() || s.leaderEpoch != item.sent.leaderEpoch {
			return errOutdated
		}
		if p.startUnchecked.Store(false); explained || s.hasLimits {
			return nil
		}
		return s.log.ExtendTo(item.leaderStart)
	})
}

// takeEarliestStart is for a replica that leads before checkStart. If its files disagree about its start, it deletes nothing on the
// other replicas, and repairs its log from them. mu is held.
func (p *Partition) takeEarliestStart(s *state) error {
	found := s.log.FoundStart()
	if !p.startUnchecked.Load() || len(s.meta.Replicas) == 1 || found.Earliest >= found.Offset || s.log.StartOffset() != found.Offset {
		return nil
	}
	p.startUnchecked.Store(false)
	return s.log.ExtendTo(found.Earliest)
}
