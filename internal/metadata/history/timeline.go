package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// changesMax bounds the cluster's changes that are kept.
	changesMax = 200
	// joinedWithin is how close changes of one kind and cause must be to count as one: a controlled shutdown takes several batches.
	joinedWithin = 10 * time.Second
)

// Kinds of changes.
const (
	BrokerUp      = "broker-up"
	BrokerDown    = "broker-down"
	BrokerStopped = "broker-stopped"
	BrokerRemoved = "broker-removed"
	LeaderChanged = "leader-changed"
	LeaderLost    = "leader-lost"
)

// A Change is something that happened to a broker, or to the leaders of some partitions for one cause.
type Change struct {
	At         int64 // ms, by the controller's clock
	Kind       string
	Broker     int32  // -1 for partitions
	Partition  string // the first of Partitions
	Partitions int
	Cause      string
}

// Changes returns the cluster's latest changes, oldest first.
func (h *History) Changes() []Change {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.changes)
}

// keeps I3
func (h *History) addChange(c Change) {
	for i, old := range slices.Backward(h.changes) {
		if c.Broker >= 0 || c.At-old.At > joinedWithin.Milliseconds() {
			break
		}
		if old.Kind == c.Kind && old.Cause == c.Cause {
			h.changes[i].Partitions++
			return
		}
	}
	h.changes = append(h.changes[max(len(h.changes)-changesMax+1, 0):], c)
}

func (h *History) brokerChanged(d *metadata.Delta, id int32, at time.Time) {
	add := func(kind, cause string) {
		h.addChange(Change{At: at.UnixMilli(), Kind: kind, Broker: id, Cause: cause})
	}
	was, is := d.Before.Broker(id), d.After.Broker(id)
	ran := was != nil && !was.Fenced
	switch {
	case is == nil:
		add(BrokerRemoved, "it was unregistered")
	case !is.Fenced && !ran:
		add(BrokerUp, "it registered, and caught up with the metadata")
	case is.Fenced && ran && was.InControlledShutdown:
		add(BrokerStopped, ControlledShutdown)
	case is.Fenced && ran && restartedUncleanly(d, id):
		add(BrokerDown, UncleanRestart)
	case is.Fenced && ran:
		add(BrokerDown, Fenced)
	}
}

func (h *History) leaderChanged(t *metadata.Topic, n int32, cause string, at time.Time) {
	kind := LeaderChanged
	if t.Partitions[n].Leader < 0 {
		kind = LeaderLost
	}
	h.addChange(Change{at.UnixMilli(), kind, -1, fmt.Sprintf("%s-%d", t.Name, n), 1, cause})
}
