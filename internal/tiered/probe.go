package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// probeInterval is how long the result of Probe is cached.
const probeInterval = 10 * time.Second

// Probe tests the store with this broker's settings and credentials.
func (m *Manager) Probe(ctx context.Context) error {
	result := m.probe.DoChan("", func() (any, error) {
		if time.Since(m.probedAt) > probeInterval {
			m.probeErr = objectstore.Probe(m.ctx, m.store, fmt.Sprint("broker-", m.o.NodeID))
			if m.probeErr == nil {
				m.probeErr = cmp.Or(m.owner.refusal(), m.probeSegment())
			}
			m.probedAt = time.Now()
		}
		return nil, m.probeErr
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return errors.New("the store did not answer in time")
	}
}

// probeSegment reads the manifest of one remote segment. That fails if the broker is configured with an empty or a wrong store.
func (m *Manager) probeSegment() error {
	for _, p := range m.o.Replicas.Partitions() {
		log := p.Log()
		if log == nil || p.CheckLeader(-1) != nil {
			continue
		}
		s := remotelog.Of(log).Oldest()
		if s == nil {
			continue
		}
		_, err := readManifest(m.ctx, m.store, namedPartition{p.TopicPartition(), p.TopicID()}, s)
		expiredMeanwhile := s != remotelog.Of(log).Oldest()
		if !expiredMeanwhile {
			return unreadable(s, err)
		}
	}
	return nil
}

// probeAtStart logs a warning if the store does not work. If the node stops meanwhile, the probe gets a second to delete its object.
func (m *Manager) probeAtStart() {
	ctx, cancel := context.WithCancel(context.WithoutCancel(m.ctx))
	defer cancel()
	stopWatching := context.AfterFunc(m.ctx, func() { time.AfterFunc(time.Second, cancel) })
	defer stopWatching()
	if err := objectstore.Probe(ctx, m.store, fmt.Sprint("start-", m.o.NodeID)); err != nil && ctx.Err() == nil {
		m.o.Log.Warn("the test of remote storage failed; tiered topics keep their segments on disk until it works", "error", err)
	}
}
