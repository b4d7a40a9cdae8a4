package logdir

import (
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
)

// ExplainRetention says what keeps each segment of a partition. It returns nil if the partition has no open log here.
// tiers describes a log's remote tier.
func (m *Manager) ExplainRetention(tp TopicPartition, tiers func(*storage.Log) *inspect.Tiers) *inspect.RetentionReport {
	h := m.managed(tp)
	if h == nil {
		return nil
	}
	m.refreshWatermark(h)
	hw, _ := watermark(h)
	r := inspect.Retention(h.log, tiers(h.log), h.log.Config(), hw, m.o.RetentionCheckMs)
	return &r
}

// AgeBoundsFor returns how old a record can become under a topic's settings.
func (m *Manager) AgeBoundsFor(c storage.Config) inspect.AgeBounds {
	return inspect.AgeBoundsOf(c, m.o.RetentionCheckMs)
}

// ExplainCompaction says why a partition is cleaned or not. It returns nil if the partition has no open log here.
func (m *Manager) ExplainCompaction(tp TopicPartition) (*cleaner.Report, error) {
	h := m.managed(tp)
	if h == nil {
		return nil, nil
	}
	return m.cleaner.Explain(cleanable{m, h})
}

// RequestCleaning has a partition cleaned once, whatever its dirty ratio. It reports false if the cleaner is off.
func (m *Manager) RequestCleaning(tp TopicPartition) bool { return m.cleaner.Request(tp) }
