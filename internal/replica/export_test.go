package replica

import (
	"context"
	"time"
)

type (
	Connection = connection
	Fetcher    = fetcher
)

// NewStepped returns a manager without goroutines. The methods below each run one round of a background loop.
func NewStepped(o Options, n network) *Manager {
	m := newManager(o)
	m.network, m.spawn, m.spawnTask = n, func(func()) {}, func(f func()) { f() }
	return m
}

func (m *Manager) StepChecks() { m.checkPartitions(time.Now()) }

func (m *Manager) StepISRChanges() {
	if changes := m.isrChanges.take(); len(changes) > 0 {
		m.alterPartitions(changes)
	}
}

// StepReports reports directories only if something has asked for it.
func (m *Manager) StepReports() {
	select {
	case <-m.directoriesDue:
		if m.ReportDirectories(m.ctx) != nil {
			signal(m.directoriesDue)
		}
	default:
	}
}

func (p *Partition) Fetcher() *Fetcher { return p.fetcher }

func (f *Fetcher) Step() {
	f.takeChanges(func() {})
	if f.fetch(context.Background()) != nil {
		f.disconnect()
	}
}

func (m *Manager) StepLogReports() { m.reportLogs() }

func (m *Manager) StepLimitReviews() { m.reviewLimits() }
