package api

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

// An incremental fetch reads only the active partitions of its session. A partition with nothing new becomes idle until it changes
// or a request names it. The cost of a request thus depends on the changes, not on the size of the session. keeps I5

// reviewInterval is how often a session reads its idle partitions anyway: a follower's progress can change the preferred read replica.
const reviewInterval = 30 * time.Second

// isCurrent reports whether the client knows all that a read has found.
func (p *fetchPart) isCurrent(head *fetchRequest) bool {
	return p.silent && p.result.AtEnd != nil && !(head.fromFollower() && p.hasNews())
}

// makeIdle is called with mu held.
func (s *fetchSession) makeIdle(head *fetchRequest, part *fetchPart) {
	p := part.cached
	if s.dropped || p.forgotten || p.idle != nil || p.ask != part.ask { // the last three happen if a later request has overtaken this one
		return
	}
	p.idle = s.idle.Add(part.result.AtEnd, part.result.Changes, max(head.replica, -1), p)
}

// activate is called with mu held.
func (s *fetchSession) activate(p *sessionPartition) {
	if p.idle != nil {
		p.idle.Stop()
		p.idle = nil
	}
	if !p.listed && !p.forgotten {
		s.active, p.listed = append(s.active, p), true
	}
}

// activateChanged returns the partitions that it made active. mu is held.
func (s *fetchSession) activateChanged() (changed []*sessionPartition) {
	for _, idle := range s.idle.Ended() {
		if p := idle.Owner.(*sessionPartition); p.idle == idle {
			s.activate(p)
			changed = append(changed, p)
		}
	}
	return changed
}

// listActive puts the session's active partitions into state.parts. A changed fetchView makes all partitions active. mu is held.
func (s *fetchSession) listActive(state *fetchState) {
	head := &state.head
	if head.fetchView != s.view || head.received.Sub(s.reviewed) > reviewInterval {
		s.view, s.reviewed = head.fetchView, head.received
		s.view.rack = strings.Clone(head.rack) // it was a view of the request
		for _, p := range s.partitions {
			s.activate(p)
		}
	}
	s.idle.Heard(head.received)
	s.activateChanged()
	s.active = slices.DeleteFunc(s.active, func(p *sessionPartition) bool {
		p.listed = p.idle == nil && !p.forgotten
		return !p.listed
	})
	byTurn := func(a, b *sessionPartition) int { return cmp.Compare(a.turn, b.turn) }
	if !slices.IsSortedFunc(s.active, byTurn) {
		slices.SortFunc(s.active, byTurn)
	}
	state.parts = state.parts[:0]
	for _, p := range s.active {
		state.addCached(p, false)
	}
	if len(s.active) < len(s.partitions) {
		state.idlers = s
	}
}

// addCached adds a partition of the session to the request.
func (s *fetchState) addCached(p *sessionPartition, recorded bool) {
	s.parts = append(s.parts, fetchPart{key: p.key, ask: p.ask, cached: p, turn: p.turn, recorded: recorded})
}

// takeChanged adds to a waiting request the idle partitions that have changed. It returns false if the session has ended.
func (h *Data) takeChanged(s *fetchState, img *metadata.Image, waiter *replica.Waiter) bool {
	session, old := s.idlers, len(s.parts)
	session.mu.Lock()
	for _, p := range session.activateChanged() {
		// The request counted as a fetch when it arrived, and must not count again: the follower may have left the ISR or lost records.
		s.addCached(p, true)
	}
	dropped := session.dropped
	session.mu.Unlock()
	if added := s.parts[old:]; len(added) > 0 {
		s.head.admit(img, added)
		h.watch(&s.head, added, waiter)
		if len(s.parts) > 1 {
			slices.SortFunc(s.parts, func(a, b fetchPart) int { return cmp.Compare(a.turn, b.turn) })
		}
	}
	return !dropped
}

// end stops watching the idle partitions, and wakes a request that waits for them.
func (s *fetchSession) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropped = true
	for _, p := range s.partitions {
		s.activate(p)
	}
	s.idle.Wake()
}
