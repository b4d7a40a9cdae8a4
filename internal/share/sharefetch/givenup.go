package sharefetch

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// givenUpKept is how long a count stays after its last record, so that the failures of a night are seen in the morning.
	givenUpKept = 24 * time.Hour
	// givenUpMax bounds the counts. The oldest makes room.
	givenUpMax = 1000
)

// GivenUp counts the records of a topic that have reached a group's delivery limit on this broker.
// A rejected record does not count, because the application has decided that.
type GivenUp struct {
	Group, Topic string
	Records      int64
	Last         time.Time
}

type givenUpTally struct {
	mu     lock.Mutex // guards counts. Nothing is taken under it
	counts map[[2]string]GivenUp
}

func (t *givenUpTally) add(now time.Time, more GivenUp) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[[2]string]GivenUp{}
	}
	key := [2]string{more.Group, more.Topic}
	before, known := t.counts[key]
	if !known && len(t.counts) == givenUpMax {
		oldest := slices.MinFunc(slices.Collect(maps.Values(t.counts)), func(a, b GivenUp) int { return a.Last.Compare(b.Last) })
		delete(t.counts, [2]string{oldest.Group, oldest.Topic})
	}
	if now.Sub(before.Last) < givenUpKept {
		more.Records += before.Records
	}
	more.Last = now
	t.counts[key] = more
}

func (t *givenUpTally) recent(now time.Time) []GivenUp {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.counts, func(_ [2]string, g GivenUp) bool { return now.Sub(g.Last) >= givenUpKept })
	return slices.Collect(maps.Values(t.counts))
}

// GivenUp returns the counts that have grown within the last day.
func (m *Manager) GivenUp() []GivenUp { return m.givenUp.recent(time.Now()) }
