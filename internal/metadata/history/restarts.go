package history

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

// stableAfter is how long a node must go without a restart for its streak to end.
const stableAfter = 5 * time.Minute

// A RestartStreak is the restarts of a node since it last ran for stableAfter. Those during its maintenance do not count.
type RestartStreak struct {
	Node     int32
	Restarts int
	// Crashes are those without a controlled shutdown. That is not known of a node that is only a controller.
	Crashes int
	// Span is the time since the first.
	Span time.Duration
}

type streak struct {
	restarts, crashes int
	first, last       time.Time // with a monotonic reading
}

// Restarts returns the streaks that have not ended, by node.
func (h *History) Restarts() (all []RestartStreak) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(h.streaks)) {
		if s := h.streaks[id]; time.Since(s.last) < stableAfter {
			all = append(all, RestartStreak{id, s.restarts, s.crashes, time.Since(s.first)})
		}
	}
	return all
}

// noteRestarts counts the registrations of new processes.
func (h *History) noteRestarts(d *metadata.Delta, at time.Time) {
	note := func(id int32, crashed bool) {
		if !slices.Contains(d.After.Operations().Maintenance, id) {
			h.noteRestart(id, crashed, at)
		}
	}
	for _, id := range d.Brokers {
		switch was, is := d.Before.Broker(id), d.After.Broker(id); {
		case is == nil:
			delete(h.streaks, id)
		case was != nil && was.IncarnationID != is.IncarnationID:
			note(id, restartedUncleanly(d, id))
		}
	}
	for is := range d.After.Controllers() {
		if was := d.Before.Controller(is.ID); was != nil && was.IncarnationID != is.IncarnationID && d.After.Broker(is.ID) == nil {
			note(is.ID, false)
		}
	}
}

func (h *History) noteRestart(id int32, crashed bool, at time.Time) {
	now := time.Now()
	at = now.Add(-max(now.Sub(at), 0)) // a start replays old batches; a controller's clock that is ahead must not prolong the streak
	s, known := h.streaks[id]
	if !known || at.Sub(s.last) >= stableAfter {
		s = streak{first: at}
	}
	s.last = at
	s.restarts++
	if crashed {
		s.crashes++
	}
	h.streaks[id] = s
}
