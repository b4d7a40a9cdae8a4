package replica

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

// A partition is deferred while its log is: see logdir.Manager.Defer. It only notes its metadata, and takes its role when it is
// first looked up. keeps I13

// staysDeferred notes the metadata of a deferred partition, and reports whether it still is one.
func (p *Partition) staysDeferred(meta *metadata.Partition, minISR int) (deferred bool) {
	if len(meta.Replicas) > 1 {
		p.opened()
	}
	if !p.state.Load().deferred {
		return false
	}
	p.change(func(s *state) error {
		if deferred = s.deferred; deferred {
			s.meta, s.minISR = meta, minISR
		}
		return nil
	})
	return deferred
}

// opened opens p's log if it is deferred, and returns p, which may be nil.
func (p *Partition) opened() *Partition {
	if p == nil || !p.state.Load().deferred {
		return p
	}
	m := p.m
	open := func() (*storage.Log, error) { return m.o.Logs.CreateLog(p.tp, p.id) }
	p.change(func(s *state) error {
		if !s.deferred {
			return nil
		}
		s.deferred = false
		s.leader = s.meta.Leader
		s.leaderEpoch = s.meta.LeaderEpoch
		p.open(s, open)
		if s.err != nil {
			guard.LogOffline.Error(m.o.Log, "a partition is offline: its log cannot be opened", "partition", p.tp.String(), "error", s.err)
			if storage.IsTemporary(s.err) {
				s.reopen = open
			}
		}
		return nil
	})
	return p
}

// OpenDeferred opens the deferred partitions until ctx ends, so that damage is reported although no client asks.
func (m *Manager) OpenDeferred(ctx context.Context) {
	if !m.anyDeferred.Load() {
		return
	}
	all := m.known()
	var next atomic.Int64
	var workers sync.WaitGroup
	for range max(m.o.OpenThreads, 1) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(all)) && ctx.Err() == nil; i = next.Add(1) - 1 {
				all[i].opened()
			}
		})
	}
	workers.Wait()
	if ctx.Err() == nil && m.anyDeferred.Swap(false) {
		m.o.Log.Info("checked all deferred logs", "partitions", len(all))
		signal(m.directoriesDue)
		signal(m.limits.due)
	}
}

// Partitions returns all partitions of this node, in no order. It first opens those that are deferred.
func (m *Manager) Partitions() []*Partition {
	m.OpenDeferred(context.Background())
	return slices.Clone(m.known())
}
