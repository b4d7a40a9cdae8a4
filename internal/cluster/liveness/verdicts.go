package liveness

import (
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/metadata"
)

// This file passes the reports in pings on to a fitness.Judge.

// judgeFitness is a part of Tick. mu is held.
func (m *Monitor) judgeFitness(img *metadata.Image) {
	var brokers []fitness.Broker
	local, judged := int32(-1), img.JudgesFitness()
	for b := range img.Brokers() {
		c := m.contact(b)
		if !judged || !b.Active() || c == nil {
			continue
		}
		if m.Local(b) {
			local, c.condition, c.disk = b.ID, m.o.Sensor.condition(), m.o.Disk.State()
		}
		report := c.condition.Report
		report.SlowDisk = c.disk != DiskHealthy
		verdict, _ := img.Unfit(b.ID)
		brokers = append(brokers, fitness.Broker{
			ID: b.ID, Verdict: verdict, Report: report,
			Silent: !m.Local(b) && m.missing(c), Paused: c.falseAlarms > 0 && c.trusted < m.o.Timeout.silence(),
		})
	}
	m.judge.Observe(Tick, brokers)
	m.due, m.anyDue = m.judge.Next()
	if m.o.Sensor != nil {
		own, _ := img.Unfit(local)
		if m.anyDue && m.due.Broker == local {
			own = m.due.Unfitness
		}
		m.o.Sensor.diskAtFault.Store(own.Cause == metadata.UnfitDisk)
	}
}

// DueVerdict returns the change of a broker's fitness that the last Tick found due, if any.
func (m *Monitor) DueVerdict() (_ fitness.Verdict, due bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.due, m.anyDue
}

// KeepsLag reports whether an operator has set a broker's replica.lag.time.max.ms.
func (m *Monitor) KeepsLag(b *metadata.Broker) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.contact(b)
	return c != nil && c.condition.keepsLag
}
