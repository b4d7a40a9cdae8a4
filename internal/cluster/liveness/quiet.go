package liveness

import (
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// Quiet reports whether a broker's last pings are missing. It is true of all brokers of a common crash by the time that the first of
// them is declared dead, and is far too little for a verdict. keeps I2
func (m *Monitor) Quiet(b *metadata.Broker) bool {
	if m.Local(b) || !b.Has(private.PingFeature) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.contact(b)
	if c == nil || c.conn == nil {
		return true
	}
	return c.conn.Err() != nil || c.silent >= m.o.Timeout.reconnectGrace()
}
