package offsets

import (
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
)

// committed is a group's committed offset for one partition.
type committed struct {
	offset      int64
	leaderEpoch int32
	metadata    string
	commitMs    int64
	expireMs    int64 // -1: by the broker's retention
	topicID     kmeta.UUID
	at          int64 // the offset of its record in __consumer_offsets
}

// A table holds offsets by topic and partition. No topic is empty.
type table map[string]*topicOffsets

func (o table) has(topic string, partition int32) bool {
	t := o[topic]
	return t != nil && t.find(partition) != nil
}

// get returns the committed offset of a partition, or false if there is none.
func (o table) get(topic string, partition int32) (c committed, ok bool) {
	if t := o[topic]; t != nil {
		if k := t.find(partition); k != nil {
			return t.committed(partition, k), true
		}
	}
	return c, false
}

// topic returns a topic's offsets, and creates the entry if necessary. The caller must then add an offset, as no topic may be empty.
func (o table) topic(name *topicName) *topicOffsets {
	t := o[name.name]
	if t == nil {
		t = &topicOffsets{topic: name}
		o[name.name] = t
	}
	return t
}

func (o table) remove(topic string, partition int32) {
	t := o[topic]
	if t == nil {
		return
	}
	t.remove(partition)
	if t.n == 0 {
		delete(o, topic)
	}
}

// each visits the offsets by topic and partition until yield returns false. yield may remove the offset that it visits.
// c is valid only until yield returns.
func (o table) each(yield func(topic string, partition int32, c *committed) bool) {
	var c committed
	for _, topic := range slices.Sorted(maps.Keys(o)) {
		t := o[topic]
		for _, partition := range t.partitions() {
			k := t.find(partition)
			if k == nil {
				continue
			}
			c = t.committed(partition, k)
			if !yield(topic, partition, &c) {
				return
			}
		}
	}
}
