package liveness

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// A Contact is what a controller concludes from a broker's pings.
type Contact int

const (
	Unknown Contact = iota // the broker has never pinged this controller
	Alive
	Silent       // its host or the network may be down
	Disconnected // its process may have ended
)

const (
	// falseAlarmsMax bounds how often false suspicions double a broker's timeout. Three doublings of the default exceed Kafka's default
	// session timeout.
	falseAlarmsMax = 3
	// forgiveAfter is how long a broker must stay unsuspected to get the normal limits back.
	forgiveAfter = time.Minute
	// witnessesMax bounds the brokers that are asked to probe the suspects.
	witnessesMax = 5
	// thisNode is the witness id under which the controller stores the results of its own probes.
	thisNode = -1
)

// MonitorOptions configure a Monitor.
type MonitorOptions struct {
	Image func() *metadata.Image
	// Local is the incarnation id of this process, whose broker is always alive.
	Local   kmeta.UUID
	Timeout Timeout
	Probe   Probe
	Disk    DiskSpeed // the disks of this process
	Clocks  *Clocks   // may be nil
	Sensor  *Sensor   // may be nil
}

// A Monitor tracks the pings that brokers send to this controller. It is safe for concurrent use.
type Monitor struct {
	o       MonitorOptions
	witness *witness // used only by the goroutine that calls Tick

	mu      lock.Mutex
	brokers map[int32]*contact // registered brokers only
	// Tick computes witnesses and mostMissing.
	witnesses   []int32
	mostMissing bool

	judge  *fitness.Judge
	due    fitness.Verdict // if anyDue
	anyDue bool
}

// A contact is what the monitor knows about one broker process.
type contact struct {
	incarnation kmeta.UUID
	conn        context.Context // ends with the connection of the last ping; nil before the first ping
	disk        DiskState
	condition   condition
	silent      time.Duration     // time since the last ping or heartbeat
	closed      time.Duration     // time since conn closed
	reports     map[int32]outcome // the latest probe result of each witness since the broker was last heard
	fenced      bool              // the broker was fenced on suspicion since it was last heard
	ended       bool              // when it was fenced, a witness confirmed that its process is gone
	falseAlarms int
	trusted     time.Duration // time since the last false alarm
	unpublished time.Duration // time for which it has lacked metadata, and has published none
	handovers   announcements
	relievedAt  metadata.Offset // see Relieved
}

// NewMonitor returns a monitor that has heard no broker.
func NewMonitor(o MonitorOptions) *Monitor {
	return &Monitor{o: o, witness: newWitness(o.Probe), brokers: map[int32]*contact{}, judge: fitness.NewJudge(o.Timeout.silence())}
}

// Ping handles the body of a private.PingKey request. conn ends when the connection closes.
func (m *Monitor) Ping(conn context.Context, body []byte) ([]byte, error) {
	p, err := decodePing(body)
	if err != nil {
		return nil, err
	}
	img := m.o.Image()
	b := img.Broker(p.broker)
	if b == nil || b.IncarnationID != p.incarnation {
		return pong{fenced: true, clockMs: time.Now().UnixMilli()}.encode(), nil
	}
	if p.incarnation != m.o.Local {
		m.o.Clocks.observe(strconv.Itoa(int(p.broker)), p.clockMs)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.contact(b)
	if c == nil {
		c = &contact{incarnation: p.incarnation}
		m.brokers[b.ID] = c
	}
	c.conn = conn
	c.update(p.disk, p.condition)
	m.heard(c)
	m.storeReports(b.ID, p.reports)
	answer := m.handoverNews(b.ID, c)
	answer.fenced, answer.clockMs = b.Fenced, time.Now().UnixMilli()
	if b.Fenced || img.IsUnfit(b.ID) {
		answer.removedAt = int64(img.Offset())
	}
	if slices.Contains(m.witnesses, b.ID) {
		answer.suspects = m.suspects(img)
	}
	return answer.encode(), nil
}

func (m *Monitor) contact(b *metadata.Broker) *contact {
	if c := m.brokers[b.ID]; c != nil && c.incarnation == b.IncarnationID {
		return c
	}
	return nil
}

// heard clears the suspicion of a broker that has sent a ping or a heartbeat.
func (m *Monitor) heard(c *contact) {
	// After a longer silence the outage was real. keeps I3
	falseAlarm := c.fenced && c.silent < 2*m.o.Timeout.silence()<<c.falseAlarms
	if falseAlarm {
		c.falseAlarms = min(c.falseAlarms+1, falseAlarmsMax)
		c.trusted = 0
	}
	c.silent, c.closed = 0, 0
	c.reports = nil
	c.fenced, c.ended = false, false
}

// missing reports whether the witnesses should probe a broker. It is true well before a verdict, so that their reports arrive in time.
func (m *Monitor) missing(c *contact) bool {
	return c.silent >= m.o.Timeout.silence()/2 || c.connClosed()
}

// Hears reports whether a broker's pings arrive. A nil Monitor hears none.
func (m *Monitor) Hears(b *metadata.Broker) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.contact(b)
	return c != nil && c.conn != nil && !m.missing(c)
}

// suspects returns the unfenced brokers that are missing.
func (m *Monitor) suspects(img *metadata.Image) (ids []int32) {
	for b := range img.Brokers() {
		if c := m.contact(b); c != nil && !b.Fenced && m.missing(c) && len(ids) < suspectsMax && !m.Local(b) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// storeReports stores a witness's probe results for the brokers that are still missing.
func (m *Monitor) storeReports(witness int32, reports []report) {
	for _, r := range reports {
		if c := m.brokers[r.broker]; c != nil && m.missing(c) {
			if c.reports == nil {
				c.reports = map[int32]outcome{}
			}
			c.reports[witness] = r.outcome
		}
	}
}

// Heard records a heartbeat. Like a ping, it shows that the broker is alive.
func (m *Monitor) Heard(b *metadata.Broker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.contact(b); c != nil {
		m.heard(c)
	}
}

// Fenced records that the controller has fenced a suspected broker.
func (m *Monitor) Fenced(b *metadata.Broker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.contact(b); c != nil {
		c.fenced, c.ended = true, m.processGone(c)
	}
}

// Tick advances the monitor's clock, and starts this node's own probes, which end with ctx. keeps I1
func (m *Monitor) Tick(ctx context.Context) {
	img := m.o.Image()
	m.mu.Lock()
	defer m.mu.Unlock()
	for b := range img.Brokers() {
		if m.contact(b) == nil && b.Has(private.PingFeature) { // the broker may have died before this controller started
			m.brokers[b.ID] = &contact{incarnation: b.IncarnationID}
		}
	}
	for id, c := range m.brokers {
		if img.Broker(id) == nil {
			delete(m.brokers, id)
		}
		c.silent += Tick
		if c.connClosed() {
			c.closed += Tick
		}
		if img.Broker(id).Active() { // its return can take longer than the verdict on its pause waits
			c.trusted += Tick
		}
		if c.trusted > forgiveAfter {
			c.falseAlarms = 0
		}
	}
	m.chooseWitnesses(img)
	m.judgeFitness(img)
	m.storeReports(thisNode, m.witness.takeReports())
	m.witness.startProbes(ctx, m.suspects(img), m.o.Timeout.probeWait())
}

// chooseWitnesses chooses the witnesses, and counts the missing brokers. A broker that was just fenced on suspicion still counts.
// Otherwise an outage that reaches the brokers one after another would never seem to affect most of them.
func (m *Monitor) chooseWitnesses(img *metadata.Image) {
	total, missing := 0, 0
	m.witnesses = m.witnesses[:0]
	for b := range img.Brokers() {
		c := m.contact(b)
		recentlySuspected := c != nil && c.fenced && !c.ended && c.silent <= m.o.Timeout.silence()<<falseAlarmsMax
		if b.Fenced && !recentlySuspected {
			continue
		}
		total++
		switch {
		case c == nil || m.Local(b):
		case m.missing(c):
			missing++
		case c.conn != nil && len(m.witnesses) < witnessesMax:
			m.witnesses = append(m.witnesses, b.ID)
		}
	}
	m.mostMissing = missing > total/2
}

// Wait returns when the probes that Tick started have ended.
func (m *Monitor) Wait() { m.witness.running.Wait() }

// Local reports whether the broker runs in this process.
func (m *Monitor) Local(b *metadata.Broker) bool { return b.IncarnationID == m.o.Local }

// Disk returns the disk state that a broker last reported.
func (m *Monitor) Disk(b *metadata.Broker) DiskState {
	if m.Local(b) {
		return m.o.Disk.State()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.contact(b); c != nil {
		return c.disk
	}
	return DiskHealthy
}

// Contact judges a registered broker by its pings alone, without the reports of witnesses.
func (m *Monitor) Contact(b *metadata.Broker) Contact {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.contactOf(b)
}

func (m *Monitor) contactOf(b *metadata.Broker) Contact {
	switch c := m.contact(b); {
	case m.Local(b):
		return Alive
	case c == nil: // keeps I2
		return Unknown
	case c.closed >= m.o.Timeout.reconnectGrace()<<c.falseAlarms:
		return Disconnected
	case c.silent >= m.o.Timeout.silence()<<c.falseAlarms:
		return Silent
	case c.conn == nil:
		return Unknown
	}
	return Alive
}

// Dead says why a broker should be fenced before its session expires, or returns "".
func (m *Monitor) Dead(b *metadata.Broker) (cause string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch verdict := m.contactOf(b); {
	case verdict == Disconnected && m.failureConfirmed(m.contact(b)):
		return "its connection closed, and it did not reconnect"
	case verdict == Silent && m.failureConfirmed(m.contact(b)):
		return "it stopped pinging the controller"
	}
	return ""
}

// failureConfirmed reports whether the probes show that the broker has failed, and not the controller's own network.
func (m *Monitor) failureConfirmed(c *contact) bool {
	switch {
	case c.reports[thisNode] == reached || m.reported(c, reached): // keeps I5
		return false
	case m.processGone(c):
		return true
	case m.mostMissing: // keeps I6
		return false
	case len(m.witnesses) == 0:
		return c.reports[thisNode] != 0
	}
	return m.reported(c, refused) || m.reported(c, unanswered)
}

// processGone reports whether the broker's connection has closed, and its address refuses a witness.
func (m *Monitor) processGone(c *contact) bool { return c.closed > 0 && m.reported(c, refused) }

// reported reports whether o is the latest probe result of a current witness.
func (m *Monitor) reported(c *contact, o outcome) bool {
	return slices.ContainsFunc(m.witnesses, func(id int32) bool { return c.reports[id] == o })
}

func (c *contact) connClosed() bool { return c.conn != nil && c.conn.Err() != nil }
