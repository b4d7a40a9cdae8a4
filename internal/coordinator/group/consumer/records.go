package consumer

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

func (m *member) record(group string) core.Record {
	v := &kmeta.ConsumerGroupMemberMetadataValue{
		RackID: m.rack, ClientID: m.clientID, ClientHost: m.clientHost, SubscribedTopicNames: m.topics, SubscribedTopicRegex: &m.regex,
		RebalanceTimeoutMs: m.rebalanceTimeoutMs, ServerAssignor: m.assignor, ClassicMemberMetadata: m.classic,
	}
	if m.instance != "" {
		v.InstanceID = &m.instance
	}
	return core.NewRecord(&kmeta.ConsumerGroupMemberMetadataKey{GroupID: group, MemberID: m.id}, v, 0)
}

func (m *member) currentRecord(group string) core.Record {
	key := &kmeta.ConsumerGroupCurrentMemberAssignmentKey{GroupID: group, MemberID: m.id}
	return core.NewRecord(key, &kmeta.ConsumerGroupCurrentMemberAssignmentValue{
		MemberEpoch: m.epoch, PreviousMemberEpoch: m.previous, State: m.state,
		AssignedPartitions: withEpochs(m.assigned), PartitionsPendingRevocation: withEpochs(m.revoking),
	}, 0)
}

func targetRecord(group, member string, p assignment.Set) core.Record {
	return core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMemberKey{GroupID: group, MemberID: member},
		&kmeta.ConsumerGroupTargetAssignmentMemberValue{TopicPartitions: p.Target()}, 0)
}

func removal(group, member string) []core.Record {
	return []core.Record{
		core.Tombstone(&kmeta.ConsumerGroupCurrentMemberAssignmentKey{GroupID: group, MemberID: member}),
		core.Tombstone(&kmeta.ConsumerGroupTargetAssignmentMemberKey{GroupID: group, MemberID: member}),
		core.Tombstone(&kmeta.ConsumerGroupMemberMetadataKey{GroupID: group, MemberID: member}),
	}
}

func (c *Group) regexRecord(now time.Time, regex string, topics []string) core.Record {
	key := &kmeta.ConsumerGroupRegularExpressionKey{GroupID: c.name, RegularExpression: regex}
	return core.NewRecord(key, &kmeta.ConsumerGroupRegularExpressionValue{
		Topics: topics, Version: int64(c.s.Image().Offset()), Timestamp: now.UnixMilli(),
	}, 0)
}

func epochRecord(group string, epoch int32, hash int64) core.Record {
	return core.NewRecord(&kmeta.ConsumerGroupMetadataKey{GroupID: group},
		&kmeta.ConsumerGroupMetadataValue{Epoch: epoch, MetadataHash: hash}, 0)
}

func requested(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) assignment.Set {
	var g assignment.Builder
	for _, t := range topics {
		for _, partition := range t.Partitions {
			g.Add(t.TopicID, partition, 0)
		}
	}
	return g.Set()
}

func withEpochs(p assignment.Set) (out []kmeta.OwnedPartitions) {
	for _, t := range p {
		o := kmeta.OwnedPartitions{TopicID: t.ID, Partitions: t.Numbers()}
		for _, e := range t.Partitions {
			o.AssignmentEpochs = append(o.AssignmentEpochs, e.Epoch)
		}
		out = append(out, o)
	}
	return out
}

// ownedOf reads the partitions of a record. Records from before Kafka 4.3 have no assignment epochs; the member epoch is used then.
func ownedOf(in []kmeta.OwnedPartitions, epoch int32) assignment.Set {
	var g assignment.Builder
	for _, t := range in {
		for i, partition := range t.Partitions {
			since := epoch
			if i < len(t.AssignmentEpochs) {
				since = t.AssignmentEpochs[i]
			}
			g.Add(t.TopicID, partition, since)
		}
	}
	return g.Set()
}

func response(p assignment.Set) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}}
	for _, t := range p {
		a.Topics = append(a.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.ID, Partitions: t.Numbers()})
	}
	return a
}
