package sharefetch

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
)

// archiveBackoffMax is the longest pause between two attempts to write dead letters.
const archiveBackoffMax = 5 * time.Second

// startArchiving has the dead letters that are due written in the background, also if all sessions end. mu is held.
func (p *partition) startArchiving() {
	if p.archiving || p.state == nil || len(p.state.DeadLetters()) == 0 {
		return
	}
	p.archiving = true
	p.m.use(p.key)
	p.m.background(func() {
		defer p.m.leave(p)
		for backoff := (timing.Backoff{Max: archiveBackoffMax}); ; {
			if more, err := p.archive(); !more {
				return
			} else if err == nil {
				backoff.Reset()
			} else if !backoff.Wait(p.m.ctx, nil) {
				return
			}
		}
	})
}

// archive saves the state, and then writes the first dead letters that were due in it. keeps I6
func (p *partition) archive() (more bool, err error) {
	p.mu.Lock()
	r, err := p.leader()
	s := p.state
	if s == nil {
		p.archiving = false
		p.mu.Unlock()
		// a failed save discards the state without a change of leader
		p.m.resumeLater(kmeta.TopicIDPartition{TopicID: p.key.TopicID, Partition: p.key.Partition})
		return false, nil
	}
	due, version := s.DeadLetters(), s.Version()
	p.archiving = len(due) > 0 || !s.IsSaved(version)
	more = p.archiving
	p.mu.Unlock()
	if !more || err != nil {
		return more, err
	}
	if err := p.save(s, version); err != nil || len(due) == 0 {
		if errors.Is(err, kerr.CoordinatorNotAvailable) {
			return true, err
		}
		return true, nil // it is saved, or the state is discarded
	}
	end, err := p.m.options.DeadLetters.Write(p.m.ctx, p.key.GroupID, r, due)
	if end == due[0].First {
		return true, err
	}
	current := p.stillWaits(s, due[0].First)
	p.mu.Lock()
	defer p.mu.Unlock()
	if current {
		s.Archive(due, end)
		if _, ok := s.NextOffset(); ok {
			p.wake()
		}
	} else if p.state == s {
		p.unload()
	}
	return true, err
}

// stillWaits reports whether the stored state has an offset as archiving. A dead letter can wait for long, and meanwhile its group
// can be deleted and created again. The state epoch then starts again too, and would not fence a write of s. keeps I4
func (p *partition) stillWaits(s *loadedState, offset int64) bool {
	for backoff := (timing.Backoff{Max: archiveBackoffMax}); ; {
		stored, err := p.call(p.m.ctx, share.Read, share.State{LeaderEpoch: int32(s.leaderEpoch)})
		if !errors.Is(err, kerr.CoordinatorNotAvailable) || !backoff.Wait(p.m.ctx, nil) {
			return err == nil && stored.StateEpoch == s.stateEpoch && slices.ContainsFunc(stored.Batches, func(b share.Batch) bool {
				return b.DeliveryState == share.Archiving && b.FirstOffset <= offset && offset <= b.LastOffset
			})
		}
	}
}
