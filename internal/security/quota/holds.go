package quota

import "time"

const (
	// A quota holds a client back once it has delayed it for heldMin. Free time makes up for that at 1/forgiving of the rate, so a
	// client that waits for less than a fifth of its time is never held back.
	heldMin, heldMax = 5 * time.Second, 15 * time.Second
	forgiving        = 4
)

// A backlog adds up the time for which a sensor's clients wait. Connections that wait together count once.
type backlog struct {
	waited time.Duration
	until  time.Time // the end of the last delay
	limit  float64   // that has caused it
}

func (b *backlog) at(now time.Time) time.Duration {
	return max(b.waited-max(now.Sub(b.until), 0)/forgiving, 0)
}

func (b *backlog) add(wait time.Duration, limit float64, now time.Time) {
	if limit != b.limit {
		*b = backlog{until: now, limit: limit}
	}
	if end := now.Add(wait); end.After(b.until) {
		b.waited, b.until = min(b.at(now)+min(wait, end.Sub(b.until)), heldMax), end
	}
}

// Holds returns the limit of each quota that holds its clients back. A hold ends as soon as the limit changes.
func (m *Manager) Holds(now time.Time) map[Subject]float64 {
	if !m.Enabled() {
		return nil
	}
	holds := map[Subject]float64{}
	m.mu.Lock()
	for key, s := range m.sensors {
		if s.held.at(now) >= heldMin {
			holds[key] = s.held.limit
		}
	}
	m.mu.Unlock()
	for key, limit := range holds {
		if current, _, ok := m.find(key.Kind, key.Client); !ok || current != limit {
			delete(holds, key)
		}
	}
	return holds
}

// SubjectOf returns under which name a client's usage is measured, if it has a quota of that kind.
func (m *Manager) SubjectOf(kind Kind, c Client) (_ Subject, limited bool) {
	_, shared, limited := m.find(kind, c)
	return Subject{kind, Client{shorten(shared.User), shorten(shared.ID), shared.IP}}, limited
}
