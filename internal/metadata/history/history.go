package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// eventsMax is the number of events that a partition keeps.
const eventsMax = 16

// Kinds of events.
const (
	Elected   = "elected" // broker -1: the partition lost its leader
	Left      = "left the ISR"
	Joined    = "joined the ISR"
	Restarted = "restarted" // outside the ISR
)

// An Event is one change of a partition.
type Event struct {
	At     int64  `json:"at"` // ms, by the controller's clock
	Broker int32  `json:"broker"`
	Kind   string `json:"kind"`
	Cause  string `json:"cause,omitempty"`
}

// Events are those of one partition, oldest first.
type Events []Event

// Election returns the last change of leader, or nil.
func (all Events) Election() *Event { return all.superseding(Event{Kind: Elected}) }

// Departure returns why a replica is out of the ISR, or nil if it is in or the reason is unknown.
func (all Events) Departure(broker int32) *Event {
	if e := all.superseding(Event{Broker: broker}); e != nil && e.Kind != Joined {
		return e
	}
	return nil
}

// superseding returns the last event on the subject of old: the leader, or one replica.
func (all Events) superseding(old Event) *Event {
	for i, e := range slices.Backward(all) {
		if (e.Kind == Elected) == (old.Kind == Elected) && (e.Kind == Elected || e.Broker == old.Broker) {
			return &all[i]
		}
	}
	return nil
}

// with returns a copy with one more event. keeps I1
func (all Events) with(e Event) Events {
	all = append(make(Events, 0, min(len(all)+1, eventsMax)), all...)
	if len(all) == eventsMax {
		drop := 0
		for i := range all {
			if all[i+1:].superseding(all[i]) != nil {
				drop = i
				break
			}
		}
		all = slices.Delete(all, drop, drop+1)
	}
	return append(all, e)
}

// A History is safe for concurrent use.
type History struct {
	nodeID  int32
	started time.Time

	mu               lock.Mutex
	replayed         metadata.Offset
	events           map[kmeta.TopicIDPartition]*Events // immutable
	extended         map[extension]*Events              // by the last delta
	growth           map[kmeta.UUID]Growth
	changes          []Change
	streaks          map[int32]streak // by node
	shrinks, expands int64
}

// New returns an empty History.
func New(nodeID int32) *History {
	return &History{
		nodeID: nodeID, started: time.Now().Truncate(time.Millisecond),
		events: map[kmeta.TopicIDPartition]*Events{}, growth: map[kmeta.UUID]Growth{}, streaks: map[int32]streak{},
	}
}

// Of returns the events of a partition of img.
func (h *History) Of(img *metadata.Image, t *metadata.Topic, partition int32) Events {
	h.mu.Lock()
	defer h.mu.Unlock()
	if img.Offset() > h.replayed { // keeps I2
		return Events{}
	}
	return append(Events{}, *cmp.Or(h.events[kmeta.TopicIDPartition{TopicID: t.ID, Partition: partition}], &Events{})...)
}

// A Growth is an increase of a topic's partition count.
type Growth struct {
	At       int64 // ms
	From, To int
}

// GrowthOf returns a topic's last Growth, or the zero value.
func (h *History) GrowthOf(t *metadata.Topic) Growth {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.growth[t.ID]
}

// ISRChanges counts the replicas that left and joined the ISRs of this node's leaders since its start.
func (h *History) ISRChanges() (shrinks, expands int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shrinks, h.expands
}

// Replayed takes the change of one committed batch.
func (h *History) Replayed(d *metadata.Delta, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d.Before.Offset() != h.replayed { // keeps I2
		clear(h.events)
		clear(h.growth)
	}
	h.replayed, h.extended = d.After.Offset(), nil
	h.noteRestarts(d, at)
	for _, id := range d.Brokers {
		h.brokerChanged(d, id, at)
	}
	for _, t := range d.Deleted {
		delete(h.growth, t.ID)
		for n := range t.Partitions {
			delete(h.events, kmeta.TopicIDPartition{TopicID: t.ID, Partition: int32(n)})
		}
	}
	for _, t := range d.Created {
		for n := range t.Partitions {
			h.changed(d, t, int32(n), at)
		}
	}
	for _, c := range d.Changed {
		h.changed(d, c.Topic, c.Partition, at)
	}
	for _, id := range d.Brokers {
		if restartedUncleanly(d, id) {
			h.restarted(d.After, id, at)
		}
	}
}

func (h *History) changed(d *metadata.Delta, t *metadata.Topic, n int32, at time.Time) {
	id, old := kmeta.TopicIDPartition{TopicID: t.ID, Partition: n}, d.Before.TopicByID(t.ID)
	add := func(broker int32, kind, cause string) {
		h.add(id, Event{at.UnixMilli(), broker, kind, cause})
	}
	if old == nil || int(n) >= len(old.Partitions) {
		add(t.Partitions[n].Leader, Elected, "the partition was created")
		if old != nil {
			h.growth[t.ID] = Growth{at.UnixMilli(), len(old.Partitions), len(t.Partitions)}
		}
		return
	}
	c, count := change{d, old.Partitions[n], t.Partitions[n]}, int64(0)
	if c.after.Leader == h.nodeID && !at.Before(h.started) {
		count = 1
	}
	for _, broker := range c.before.ISR {
		if !slices.Contains(c.after.ISR, broker) {
			add(broker, Left, c.whyLeft(broker))
			h.shrinks += count
		}
	}
	for _, broker := range c.after.ISR {
		if !slices.Contains(c.before.ISR, broker) {
			add(broker, Joined, "")
			h.expands += count
		}
	}
	if c.before.Leader != c.after.Leader {
		cause := c.whyElected()
		add(c.after.Leader, Elected, cause)
		h.leaderChanged(t, n, cause, at)
	}
}

// An extension is a list of events and the event that follows it.
type extension struct {
	list *Events
	next Event
}

// add appends to a partition's events. A broker's start or failure gives many partitions the same events, so they share one list.
func (h *History) add(id kmeta.TopicIDPartition, e Event) {
	old := h.events[id]
	key := extension{old, e}
	if h.extended[key] == nil {
		if h.extended == nil {
			h.extended = map[extension]*Events{}
		}
		h.extended[key] = new(cmp.Or(old, &Events{}).with(e))
	}
	h.events[id] = h.extended[key]
}

// restarted explains a departure after the fact: the controller fences the old process before it registers the new one.
func (h *History) restarted(img *metadata.Image, broker int32, at time.Time) {
	for t := range img.Topics() {
		for n, p := range t.Partitions {
			if id := (kmeta.TopicIDPartition{TopicID: t.ID, Partition: int32(n)}); slices.Contains(p.Replicas, broker) &&
				!slices.Contains(p.ISR, broker) {
				h.add(id, Event{at.UnixMilli(), broker, Restarted, UncleanRestart})
			}
		}
	}
}
