package replica

import (
	"context"
	"slices"
	"time"
)

// handoverMax ends a handover that no new leader has followed. A controller that waits longer for a successor renews it.
const handoverMax = 3 * time.Second

// BeginHandover prepares for another leader. It returns the offset that the successor must reach to have all acknowledged records,
// or 0 if each member of the ISR has them.
func (p *Partition) BeginHandover() Offset {
	s := p.state.Load()
	if s.isr == nil || !s.healthy() {
		return 0
	}
	s.isr.handoverAt.Store(new(time.Now()))
	if end := Offset(s.acksOneEnd.Load()); end > p.HighWatermark() {
		return end
	}
	return 0
}

// acknowledgesAlone reports whether the leader may acknowledge the records below end before the ISR has them.
func (p *Partition) acknowledgesAlone(s *state, end Offset) bool {
	if !s.leading || p.handingOver() {
		return false
	}
	s.noteAcksOne(end)
	return !p.handingOver() // a handover that has begun meanwhile may have missed these records
}

// HasUncommittedAcks reports whether the broker has acknowledged records with acks=1 that an ISR has yet to commit.
func (m *Manager) HasUncommittedAcks() bool {
	return slices.ContainsFunc(m.known(), func(p *Partition) bool {
		s := p.state.Load()
		return s.commitsWithFollowers() && Offset(s.acksOneEnd.Load()) > p.HighWatermark()
	})
}

// hasSoleRecords reports whether any follower that took over now would lack acknowledged records. A handover ends that, except in an ISR
// that is too small to commit, so that does not count.
func (s *state) hasSoleRecords(followers []Follower) bool {
	end := Offset(s.acksOneEnd.Load())
	hasAll := func(f Follower) bool { return f.InSync && f.LogEnd >= end }
	return end > 0 && s.commitsWithFollowers() && !slices.ContainsFunc(followers, hasAll)
}

func (s *state) commitsWithFollowers() bool {
	return s.isr != nil && int(s.isr.size.Load()) >= max(2, s.requiredISR())
}

// awaitHandover holds a write with acks=1 back until the last BeginHandover has ended. If the write were appended, its outcome would be
// unknown, and the retry could store it twice. It fails if ctx ends, or if the controller keeps renewing the handover
// for longer than a follower may lag.
func (p *Partition) awaitHandover(ctx context.Context, req Request) error {
	ended := func() (bool, error) { return p.state.Load().handoverLeft() <= 0 || p.MayBeReplaced(), nil }
	if p.state.Load().handoverLeft() <= 0 {
		return nil
	}
	req.Waits()
	ctx, cancel := context.WithTimeout(ctx, handoverMax+p.m.o.LagMax)
	defer cancel()
	for {
		untilExpiry, cancel := context.WithTimeout(ctx, p.state.Load().handoverLeft())
		err := p.await(untilExpiry, ended)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// handingOver reports whether a follower may be about to take over. Meanwhile an appended write with acks=1 waits for the ISR too,
// because the next leader could lack it. It does not if the ISR is too small to commit it.
func (p *Partition) handingOver() bool {
	s := p.state.Load()
	return s.handoverLeft() > 0 || (s.commitsWithFollowers() && p.m.o.HandingOver())
}
