package liveness

import (
	"time"

	"github.com/quire-log/quire/internal/cluster/fitness"
)

// workInterval is the least time between two readings of a broker's work.
const workInterval = 250 * time.Millisecond

// A workMeter lets the pings to all voters share one reading.
type workMeter struct {
	source func() (fitness.Work, error) // nil until the broker serves
	began  time.Time
	last   fitness.Reading
}

func (m *workMeter) read() fitness.Reading {
	if at := time.Since(m.began); m.source != nil && at-m.last.At >= workInterval {
		total, err := m.source()
		if err != nil {
			return fitness.Reading{}
		}
		m.last = fitness.Reading{At: at, Total: total}
	}
	return m.last
}

// WatchWork sets the source of all that the broker has done since its start. It must not wait for a disk.
func (s *Sensor) WatchWork(source func() (fitness.Work, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.work = workMeter{source: source, began: time.Now()}
}
