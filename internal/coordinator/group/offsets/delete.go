package offsets

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

func (g *Group) tombstone(topic string, partition int32) core.Record {
	return core.Tombstone(&kmeta.OffsetCommitKey{Group: g.name, Topic: topic, Partition: partition})
}

// MaxTombstones bounds the offsets that one call of Expire deletes.
const MaxTombstones = 1000

// A Retention reports whether a group's members need a topic's offsets. If not, the retention time counts from sinceMs, or from the
// commit if that is negative.
type Retention func(topic string) (keep bool, sinceMs int64)

// Expire returns tombstones for the offsets that have expired or whose topics are gone. orphans counts the latter. all reports that
// the tombstones leave no offset, and that no transaction is open.
func (g *Group) Expire(now time.Time, retention Retention) (recs []core.Record, orphans int, all bool) {
	if agreed := g.s.config.AgreedTime; agreed != nil {
		now = time.UnixMilli(min(now.UnixMilli(), agreed().UnixMilli()))
	}
	all = len(g.pending) == 0
	image := g.s.Image()
	g.offsets.each(func(topic string, partition int32, o *committed) bool {
		gone := orphaned(image, topic, o)
		switch {
		case !gone && !g.expired(now, retention, topic, o), g.unstable(topic, partition):
			all = false
		case len(recs) == MaxTombstones:
			all = false
			return false
		default:
			if gone {
				orphans++
			}
			recs = append(recs, g.tombstone(topic, partition))
		}
		return true
	})
	for _, p := range g.pending {
		p.each(func(topic string, partition int32, o *committed) bool {
			// A tombstone removes every offset of the partition, so there must be none of a recreated topic.
			if len(recs) < MaxTombstones && !g.offsets.has(topic, partition) && !g.unstable(topic, partition) {
				orphans++
				recs = append(recs, g.tombstone(topic, partition))
			}
			return len(recs) < MaxTombstones
		})
	}
	return recs, orphans, all
}

func (g *Group) expired(now time.Time, retention Retention, topic string, o *committed) bool {
	keep, sinceMs := retention(topic)
	switch {
	case keep:
		return false
	case o.expireMs >= 0:
		return now.UnixMilli() >= o.expireMs
	case sinceMs < 0:
		sinceMs = o.commitMs
	}
	return now.UnixMilli()-sinceMs >= g.s.config.Retention.Milliseconds()
}

// Tombstones returns the records that delete all offsets, including the pending ones.
func (g *Group) Tombstones() (recs []core.Record) {
	add := func(topic string, partition int32, _ *committed) bool {
		recs = append(recs, g.tombstone(topic, partition))
		return true
	}
	g.offsets.each(add)
	for _, p := range g.pending {
		p.each(func(topic string, partition int32, c *committed) bool {
			return g.offsets.has(topic, partition) || add(topic, partition, c)
		})
	}
	return recs
}

// Delete answers an OffsetDelete, and returns its tombstones. The offsets of subscribed topics stay.
func (g *Group) Delete(
	req *kmsg.OffsetDeleteRequest, subscribed func(topic string) bool,
) (topics []kmsg.OffsetDeleteResponseTopic, recs []core.Record) {
	image := g.s.Image()
	for _, rt := range req.Topics {
		out := kmsg.OffsetDeleteResponseTopic{Topic: rt.Topic}
		t, reads := image.Topic(rt.Topic), subscribed(rt.Topic)
		for _, rp := range rt.Partitions {
			p := kmsg.OffsetDeleteResponseTopicPartition{Partition: rp.Partition}
			switch {
			case t == nil || rp.Partition < 0 || int(rp.Partition) >= len(t.Partitions):
				p.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case reads:
				p.ErrorCode = kerr.GroupSubscribedToTopic.Code
			case g.offsets.has(rt.Topic, rp.Partition), g.unstable(rt.Topic, rp.Partition):
				recs = append(recs, g.tombstone(rt.Topic, rp.Partition))
			}
			out.Partitions = append(out.Partitions, p)
		}
		topics = append(topics, out)
	}
	return topics, recs
}
