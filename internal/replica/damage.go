package replica

import (
	"errors"
	"slices"

	"github.com/quire-log/quire/internal/guard"
)

// A log with a damaged segment shows nothing wrong, because reads of the damage fail. But it cannot serve everything, so its replica
// leaves the ISR while another one is in it (I21). Package scrub repairs it.

// Whole reports whether the replica has an open log without known damage. It may still be behind its leader.
func (p *Partition) Whole() bool { return p.whole(p.state.Load()) }

func (p *Partition) whole(s *state) bool { return s.log != nil && s.log.Whole() && !p.outdated(s) }

func (p *Partition) damaged() bool {
	s := p.state.Load()
	return s.log != nil && !p.whole(s)
}

// Outdated reports whether the log cannot be continued under the partition's limits, although its files may be sound. Only CopyAgain
// repairs that.
func (p *Partition) Outdated() bool { return p.outdated(p.state.Load()) }

func (p *Partition) outdated(s *state) bool {
	return Epoch(p.staleIn.Load()) == s.leaderEpoch
}

// announceDamage signals DamageFound if the log is damaged.
func (p *Partition) announceDamage() {
	if p.damaged() {
		signal(p.m.damageFound)
		signal(p.m.directoriesDue)
	}
}

// DamageFound has a value whenever Damaged may have a new partition. It serves one receiver.
func (m *Manager) DamageFound() <-chan struct{} { return m.damageFound }

// Damaged lists the partitions whose logs have a damaged segment, or are outdated. It opens no deferred log.
func (m *Manager) Damaged() (all []*Partition) {
	for _, p := range m.known() {
		if p.damaged() && !p.Gone() {
			all = append(all, p)
		}
	}
	return all
}

// Leads reports whether this broker leads the partition, as far as it knows. It opens no deferred log.
func (m *Manager) Leads(tp TopicPartition) bool {
	p := m.topicByName(tp.Topic).partition(tp.Partition)
	return p != nil && p.state.Load().leading
}

var errStillCounted = errors.New("the controller still counts this replica as complete")

// CopyAgain empties a damaged follower, which then fetches its leader's whole log. The caller has read all of that log without a
// fault in this leader epoch. keeps I22
func (p *Partition) CopyAgain(epoch Epoch) error {
	if s := p.state.Load(); s.healthy() && !p.outdated(s) { // the leader has confirmed an outdated log
		if err := p.setAsideBeforeEmptying(s, s.log); err != nil {
			return err
		}
	}
	return p.change(func(s *state) error {
		switch {
		case !s.healthy() || s.gone || s.leaderEpoch != epoch:
			return errOutdated
		case p.m.placeOf(s.meta) != following || slices.Contains(s.meta.ISR, p.nodeID):
			return errStillCounted
		}
		// The leader may still get a fetch that names the old end.
		s.formerEnd = max(s.formerEnd, s.log.EndOffset())
		p.settle(s, foundLossInUse)
		if err := s.log.SetLossMark(true); err != nil {
			return err
		}
		guard.CopyAgain.Warn(p.m.o.Log, "emptying a replica to copy it from its leader", "partition", p.tp.String())
		start := s.log.StartOffset()
		p.forgetContinuity()
		p.highWatermark.Store(int64(start))
		return p.m.o.Logs.TruncateFullyAndStartAt(p.tp, start)
	})
}
