package liveness

import (
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// Quiet reports whether a broker's latest pings are missing. When several brokers crash together, all of them are quiet by the time the
// first is declared dead. Being quiet is too weak a sign to fence a broker. keeps I2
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
