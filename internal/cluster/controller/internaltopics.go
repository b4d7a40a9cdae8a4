package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// UnsafeInternalChangesKey is the broker setting that allows changes which lose the state in an internal topic.
const UnsafeInternalChangesKey = "unsafe.internal.topic.changes.enable"

// An internalTopic holds state of the brokers, which they find by the hash of a key and the partition count.
type internalTopic struct {
	holds string
	// keeps are the configs without which the log would drop some of that state.
	keeps []kmsg.CreateTopicsRequestTopicConfig
}

var compacted = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}}

var internalTopics = map[string]internalTopic{
	kmeta.OffsetsLog.String():      {"groups and their committed offsets", compacted},
	kmeta.TransactionsLog.String(): {"the state of transactions", compacted},
	// Its coordinator deletes what it no longer needs. Updates share a key, so compaction would lose all but the last.
	kmeta.SharesLog.String(): {"the progress of share groups", []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "cleanup.policy", Value: new("delete")}, {Name: "retention.ms", Value: new("-1")}, {Name: "retention.bytes", Value: new("-1")},
	}},
	metadata.RemoteLogMetadataTopic: {holds: "the list of remote segments"}, // brokers ignore its retention settings
}

// checkInternal refuses an action that loses state, if the topic is internal.
func (c *Controller) checkInternal(img *metadata.Image, code *kerr.Error, topic, action string) error {
	t, internal := internalTopics[topic]
	if !internal || c.Layers(img, c.options.NodeID).Of(UnsafeInternalChangesKey).Bool() {
		return nil
	}
	return refuse(code, fmt.Sprintf("%s %s would lose %s. To allow it, set the broker config %s=true.", action, topic, t.holds, UnsafeInternalChangesKey))
}

// checkInternalConfigs refuses to change a config of an internal topic to a value that loses state. before is nil for a new topic.
// Values that are inherited from the broker need no check, since brokers ignore them for these topics.
func (c *Controller) checkInternalConfigs(img *metadata.Image, topic string, before, after map[string]string) error {
	for _, keep := range internalTopics[topic].keeps {
		was, had := before[keep.Name]
		is, has := after[keep.Name]
		if had == has && was == is || !has && *keep.Value != "compact" {
			continue
		}
		option, _ := config.Lookup(config.Topic(), keep.Name)
		v := config.TopicValue(option, after, c.Layers(img, c.options.NodeID))
		if option.Type == config.List && slices.ContainsFunc(v.Items(), func(policy string) bool { return policy != *keep.Value }) || option.Type != config.List && v.Int64() >= 0 {
			return c.checkInternal(img, kerr.InvalidConfig, topic, fmt.Sprintf("Setting %s=%s on", keep.Name, v.Text))
		}
	}
	return nil
}

// withInternalConfigs returns the configs of a new topic. An internal one that a client creates gets those that keep its state.
func withInternalConfigs(t *kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsRequestTopicConfig {
	configs := slices.Clip(t.Configs)
	for _, keep := range internalTopics[t.Topic].keeps {
		// Kafka's own share state topic does not set retention.bytes.
		if keep.Name != "retention.bytes" && !slices.ContainsFunc(configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == keep.Name }) {
			configs = append(configs, keep)
		}
	}
	return configs
}
