package liveness

import (
	"math"
	"math/rand/v2"
	"time"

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
		if !b.Active() || c == nil {
			continue
		}
		if m.Local(b) {
			local = b.ID
			c.update(m.o.Disk.State(), m.o.Sensor.condition(b.ID, m.o.Disk))
			m.o.Sensor.hear(m.handoverNews(b.ID, c))
		}
		if !judged {
			continue
		}
		if published := metadata.Offset(c.condition.published); published > 0 && published < img.Offset() {
			c.unpublished += Tick
		}
		report := c.condition.Report
		report.SlowDisk = c.disk != DiskHealthy
		if c.unpublished >= 2*m.o.Timeout.silence() { // one change can take several fsyncs in a row
			report.AwaitsDisk = true
		}
		verdict, _ := img.Unfit(b.ID)
		brokers = append(brokers, fitness.Broker{
			ID: b.ID, Verdict: verdict, Report: report,
			Silent: !m.Local(b) && m.missing(c), Paused: c.falseAlarms > 0 && c.trusted < m.o.Timeout.silence(),
		})
	}
	record(local, brokers)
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

func (c *contact) update(disk DiskState, now condition) {
	if now.published != c.condition.published {
		c.unpublished = 0
	}
	c.disk, c.condition = disk, now
}

// handoverNews returns what a broker must know of its leaderships before its metadata says so. mu is held.
func (m *Monitor) handoverNews(id int32, c *contact) pong {
	news := pong{removedAt: int64(c.relievedAt), handover: m.judge.Warned(id)}
	published := metadata.Offset(c.condition.published)
	if c.handovers.open > 0 || (0 < published && published < c.handovers.endedAt) {
		news.handover, news.announcement = true, c.handovers.latest
	}
	return news
}

// announcements are those of handovers to one broker.
type announcements struct {
	open    int
	latest  int64           // a random number that identifies the open ones
	endedAt metadata.Offset // the metadata that has the result of the ended ones
}

// AnnounceHandover tells a broker that it is about to lose leaderships, until end is called and the broker has the metadata of that
// moment. It has heard that after Notice.
func (m *Monitor) AnnounceHandover(id int32) (end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.brokers[id]
	if c == nil {
		return func() {}
	}
	if c.handovers.open == 0 {
		c.handovers.latest = 1 + rand.Int64N(math.MaxInt64)
	}
	c.handovers.open++
	return func() {
		now := m.o.Image().Offset()
		m.mu.Lock()
		defer m.mu.Unlock()
		c.handovers.open--
		c.handovers.endedAt = now
	}
}

// Settled reports whether a broker has heard the open announcement of a handover, and its ISRs have all records that it has acknowledged.
func (m *Monitor) Settled(id int32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.brokers[id]
	return c != nil && c.handovers.open > 0 && c.condition.settled == c.handovers.latest
}

// CannotSettle reports whether a broker runs Kafka or 0.8.0, and so never is Settled, and knows of no record that only it has.
func (m *Monitor) CannotSettle(id int32) bool {
	runsKafka := m.o.Image().RunsKafka(id)
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.brokers[id]
	return runsKafka || (c != nil && c.condition.settled == cannotSettle && !c.condition.SoleRecords)
}

// Notice is the time of three pings.
func (m *Monitor) Notice() time.Duration { return m.judge.Notice() }

// Relieved tells a broker the metadata offset by which it has lost leaderships. Its disk may keep it from reading that.
func (m *Monitor) Relieved(id int32, at metadata.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.brokers[id]; c != nil {
		c.relievedAt = at
	}
}

// DiskHarms reports whether a broker's disk hangs, or something waits for it. Without verdicts that is not known, and so assumed.
func (m *Monitor) DiskHarms(b *metadata.Broker) bool {
	judged := m.o.Image().JudgesFitness()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.contact(b)
	return !judged || (c != nil && c.condition.DiskHangs) || m.judge.DiskHarms(b.ID)
}

// Severed reports whether the link between two brokers is broken in both directions.
func (m *Monitor) Severed(a, b int32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.judge.Severed(a, b)
}

// Recovered returns the brokers that should get their leaderships back after a verdict.
func (m *Monitor) Recovered() []int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.judge.Recovered()
}

// Delays returns the brokers that writes keep waiting for. A nil Monitor knows of none.
func (m *Monitor) Delays() []fitness.Delay {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.judge.Delays()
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
	return c != nil && c.condition.KeepsLag
}
