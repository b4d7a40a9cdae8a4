package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// Fetch answers an OffsetFetch for one group, which may be nil. Every requested partition is answered, with -1 if it has no offset.
// Nil Topics ask for all committed offsets, and v10 names topics by id. requireStable refuses partitions with pending offsets.
func (s *Store) Fetch(g *Group, req *kmsg.OffsetFetchRequestGroup, version int16, requireStable bool) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.OffsetFetchResponseGroup{Group: req.Group}
	image := s.Image()
	if req.Topics == nil {
		if g == nil {
			return resp
		}
		var last *kmsg.OffsetFetchResponseGroupTopic
		g.offsets.each(func(topic string, partition int32, c *committed) bool {
			t := image.Topic(topic)
			if orphaned(image, topic, c) {
				return true
			}
			if last == nil || last.Topic != topic {
				resp.Topics = append(resp.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: topic, TopicID: t.ID})
				last = &resp.Topics[len(resp.Topics)-1]
			}
			last.Partitions = append(last.Partitions, g.fetch(topic, t.ID, partition, requireStable))
			return true
		})
		return resp
	}
	for i := range req.Topics {
		rt := &req.Topics[i]
		out := kmsg.OffsetFetchResponseGroupTopic{
			Topic: rt.Topic, TopicID: rt.TopicID,
			Partitions: make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(rt.Partitions)),
		}
		name := rt.Topic
		id := kmeta.UUID{}
		code := int16(0)
		if version < 10 {
			if t := image.Topic(name); t != nil {
				id = t.ID
			}
		} else if t := image.TopicByID(rt.TopicID); t != nil {
			name, id = t.Name, t.ID
		} else {
			code = kerr.UnknownTopicID.Code
		}
		for _, partition := range rt.Partitions {
			p := nothingCommitted(partition)
			p.ErrorCode = code
			if code == 0 && g != nil {
				p = g.fetch(name, id, partition, requireStable)
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func nothingCommitted(partition int32) kmsg.OffsetFetchResponseGroupTopicPartition {
	return kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: kmsg.StringPtr("")}
}

// fetch answers for one partition of a topic as it is now.
func (g *Group) fetch(topic string, id kmeta.UUID, partition int32, requireStable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := nothingCommitted(partition)
	if requireStable && g.unstable(topic, partition) {
		p.ErrorCode = kerr.UnstableOffsetCommit.Code
		return p
	}
	c, ok := g.offsets.get(topic, partition)
	ofDeletedTopic := c.topicID != (kmeta.UUID{}) && c.topicID != id
	if !ok || ofDeletedTopic {
		return p // the offsets of a deleted topic stay until their cleanup
	}
	p.Offset, p.LeaderEpoch = c.offset, c.leaderEpoch
	if c.metadata != "" {
		note := c.metadata // the answer outlives the offset
		p.Metadata = &note
	}
	return p
}
