package sharefetch

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/wire/peer"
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
		for backoff := (peer.Backoff{Max: archiveBackoffMax}); ; {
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
		p.m.resumeLater(PartitionID{p.key.TopicID, p.key.Partition}) // a failed save discards the state without a change of leader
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
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Archive(due, end)
	if _, ok := s.NextOffset(); ok && end > due[0].First {
		p.wake()
	}
	return true, err
}
