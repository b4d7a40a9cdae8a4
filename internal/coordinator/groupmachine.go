package coordinator

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/metadata"
)

// A groupMachine is the state machine for the groups of one partition of __consumer_offsets.
type groupMachine struct {
	*group.Shard
	options *Options
	records []coordRecord // reused for the records of each effect

	// The record that is being replayed, kept here to avoid allocations.
	entry    group.Entry
	producer group.Producer
}

// leastRebalanceDelay is the lower bound of group.initial.rebalance.delay.ms. With a setting of 0, Kafka's timers still take
// some milliseconds, so that members which start together join the same generation.
const leastRebalanceDelay = 30 * time.Millisecond

// GroupConfig returns the group settings among a broker's.
func GroupConfig(settings config.Layers) group.Config {
	c := group.ConfigOf(settings)
	c.Classic.InitialRebalanceDelay = max(c.Classic.InitialRebalanceDelay, leastRebalanceDelay)
	return c
}

func (m *groupMachine) replay(e *coordEntry) error { return m.Replay(m.entryOf(e)) }

func (m *groupMachine) replayPrepared(p *offsets.Prepared, value []byte) bool {
	return m.ReplayPrepared(p, value)
}

func (m *groupMachine) replayAsIs(p *offsets.Prepared, e *coordEntry) error {
	return m.ReplayAsIs(p, m.entryOf(e))
}

func (m *groupMachine) entryOf(e *coordEntry) *group.Entry {
	m.entry = group.Entry{Record: group.Record{Key: e.key, Value: e.value}, Offset: e.offset}
	if e.producer != nil {
		m.producer = group.Producer{ID: e.producer.id, Epoch: e.producer.epoch}
		m.entry.Producer = &m.producer
	}
	return &m.entry
}

func (m *groupMachine) replayMarker(producerID int64, producerEpoch int16, commit bool) {
	m.ReplayMarker(producerID, producerEpoch, commit)
}

// loaded reads the configuration again, because the state machine gets no metadata changes during a load.
func (m *groupMachine) loaded(now time.Time) {
	m.SetConfig(m.options.groupConfig(m.options.Image()))
	m.Loaded(now)
	if events := m.OffsetsBeyondEnd(m.logEnds); len(events) > 0 {
		m.options.Log.Warn("committed offsets are beyond the log end: reset them, or the group skips new records",
			"group", events[0].Group, "first", events[0].Cause, "more", len(events)-1)
	}
}

// logEnds returns the log end offsets of the partitions that this broker leads, and -1 for the others.
func (m *groupMachine) logEnds(t *metadata.Topic) []int64 {
	ends := slices.Repeat([]int64{-1}, len(t.Partitions))
	for i := range ends {
		if p := m.options.Replicas.Partition(t.Name, int32(i)); p != nil {
			if b, err := p.Bounds(); err == nil {
				ends[i] = int64(b.End)
			}
		}
	}
	return ends
}

func (m *groupMachine) unload()                      { m.Unload() }
func (m *groupMachine) nextTimer() (time.Time, bool) { return m.NextTimer() }
func (m *groupMachine) tick(now time.Time) effect    { return m.effect(m.Tick(now)) }

func (m *groupMachine) onImage(now time.Time, d *metadata.Delta) {
	if slices.ContainsFunc(d.Configs, func(r metadata.ConfigResource) bool { return r.Type == metadata.BrokerResource }) {
		m.SetConfig(m.options.groupConfig(d.After))
	}
	m.OnImage(now, d)
}

func (m *groupMachine) effect(e group.Effect) effect {
	if invariants.Enabled {
		group.CheckEffect(e)
	}
	m.records = m.records[:0]
	for _, r := range e.Records {
		m.records = append(m.records, coordRecord{r.Key, r.Value})
	}
	out := effect{records: m.records, then: e.Then}
	if e.Producer != nil {
		out.producer = &coordProducer{e.Producer.ID, e.Producer.Epoch}
	}
	return out
}

func (o *Options) groupConfig(img *metadata.Image) group.Config {
	c := GroupConfig(o.Config(img))
	c.Offsets.AgreedTime, c.KeepsOffsets = o.AgreedTime, o.KeepsOffsets
	return c
}
