package coordinator

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

// The internal topics that hold coordinator state.
const (
	OffsetsTopic      = "__consumer_offsets"
	TransactionsTopic = "__transaction_state"
	ShareStateTopic   = "__share_group_state"
)

// IsInternalTopic reports whether only coordinators write to a topic.
func IsInternalTopic(topic string) bool {
	return topic == OffsetsTopic || topic == TransactionsTopic || topic == ShareStateTopic
}

// PartitionFor returns the partition of an internal topic that owns a group id or transactional id, or -1 if t is nil.
func PartitionFor(t *metadata.Topic, key string) int32 {
	if t == nil || len(t.Partitions) == 0 {
		return -1
	}
	return javaHash(key) % int32(len(t.Partitions))
}

// javaHash is the absolute value of Java's String.hashCode, which hashes UTF-16 code units. math.MinInt32 has no absolute
// value, and gives 0.
func javaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r > 0xffff {
			r -= 0x10000
			h = 31*h + 0xd800 + (r >> 10)
			r = 0xdc00 + (r & 0x3ff)
		}
		h = 31*h + r
	}
	if h == math.MinInt32 {
		return 0
	}
	return max(h, -h)
}

// TopicSpec returns the partition count, replication factor and configs with which a coordinator's topic is created.
func TopicSpec(topic string, settings config.Layers) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = topic
	set := func(key, value string) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		t.Configs = append(t.Configs, c)
	}
	text := func(key string) string { return settings.Of(key).Text }
	sized := func(partitions, replicas string) {
		t.NumPartitions = int32(settings.Of(partitions).Int64())
		t.ReplicationFactor = int16(settings.Of(replicas).Int64())
	}
	switch topic {
	case OffsetsTopic:
		sized("offsets.topic.num.partitions", "offsets.topic.replication.factor")
		set("cleanup.policy", "compact")
		set("segment.bytes", text("offsets.topic.segment.bytes"))
		set("compression.type", "producer")
	case ShareStateTopic:
		sized("share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.replication.factor")
		set("cleanup.policy", "delete")
		set("compression.type", "producer")
		set("segment.bytes", text("share.coordinator.state.topic.segment.bytes"))
		set("min.insync.replicas", text("share.coordinator.state.topic.min.isr"))
		set("retention.ms", "-1")
	case TransactionsTopic:
		sized("transaction.state.log.num.partitions", "transaction.state.log.replication.factor")
		set("unclean.leader.election.enable", "false")
		set("compression.type", "uncompressed")
		set("cleanup.policy", "compact")
		set("min.insync.replicas", text("transaction.state.log.min.isr"))
		set("segment.bytes", text("transaction.state.log.segment.bytes"))
	}
	return t
}
