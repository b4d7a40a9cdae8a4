package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// A broker whose disk is nearly full reports that to the controller. This file acts on the answer.

// lowPeers are the low directories of the other brokers at one time.
type lowPeers struct {
	directories map[int32][]private.LowDirectory
	at          time.Time
}

// ApplyLowAnswer takes the controller's answer to a report of low directories.
func (m *Manager) ApplyLowAnswer(answer *private.LimitsResponse) (err error) {
	m.lowPeers.Store(&lowPeers{answer.Low, time.Now()})
	img := m.image.Load()
	for _, start := range answer.Starts {
		t := img.TopicByID(start.TopicID)
		if t == nil {
			continue
		}
		if p := m.topicByName(t.Name).partition(start.Partition); p != nil && p.id == start.TopicID {
			err = errors.Join(err, p.applyStartEarly(start))
		}
	}
	return err
}

// applyStartEarly applies a committed start that this broker's metadata log has no space for. keeps I24
func (p *Partition) applyStartEarly(committed private.CommittedStart) error {
	return p.change(func(s *state) error {
		if !s.healthy() || s.gone {
			return nil
		}
		start := min(committed.Start, s.log.EndOffset())
		if s.leading { // it may have been replaced, and must not acknowledge what only it has
			start = min(start, p.HighWatermark())
		}
		p.raiseHighWatermark(start)
		return s.log.ApplyStart(storage.Limits{Start: start, Cause: committed.Cause})
	})
}

// peerDisk reports what is known of the directory of another replica.
func (p *Partition) peerDisk(s *state, broker int32, now time.Time) (low, full bool) {
	peers := p.m.lowPeers.Load()
	if peers == nil || now.Sub(peers.at) > private.LowReportLifetime {
		return false, false
	}
	assigned := s.meta.Directory(broker)
	unknown := assigned == (kmeta.UUID{}) || assigned == kmeta.UnassignedDirectory || assigned == kmeta.LostDirectory
	for _, d := range peers.directories[broker] {
		if unknown || d.ID == assigned {
			return true, d.Full
		}
	}
	return false, false
}

// OthersTakeWrites reports whether min.insync.replicas other replicas are in sync and have space. While this broker's metadata may be
// outdated, all count as in sync. It takes no lock of the partition or the log.
func (m *Manager) OthersTakeWrites(tp TopicPartition, outdated bool) bool {
	p := m.topicByName(tp.Topic).partition(tp.Partition)
	if p == nil || p.Metadata() == unassigned {
		return true
	}
	s, now := p.state.Load(), time.Now()
	candidates := s.meta.ISR
	if outdated {
		candidates = s.meta.Replicas
	}
	withSpace := 0
	for _, id := range candidates {
		if low, _ := p.peerDisk(s, id, now); id != p.nodeID && !low {
			withSpace++
		}
	}
	return withSpace >= max(s.requiredISR(), 1)
}

// yieldsForSpace reports whether a full disk takes the replica out of the ISR. A leader stays if all its successors are full too.
// Otherwise leadership would go round, and use up the space of the metadata log.
func (p *Partition) yieldsForSpace(s *state, now time.Time) bool {
	mayTakeOver := func(id int32) bool {
		_, full := p.peerDisk(s, id, now)
		return id != p.nodeID && !full
	}
	return p.refusedLately(now) && (!s.leading || slices.ContainsFunc(s.meta.ISR, mayTakeOver))
}
