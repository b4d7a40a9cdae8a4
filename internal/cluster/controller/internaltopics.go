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

// An internalTopic holds the brokers' own state. Brokers find a key's partition by its hash and the partition count.
type internalTopic struct {
	holds string // a description of that state, for error messages
	// requiredConfigs are the configs without which the log would drop some of that state.
	requiredConfigs []kmsg.CreateTopicsRequestTopicConfig
}

var compacted = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}}

var internalTopics = map[string]internalTopic{
	kmeta.OffsetsLog.String():      {"groups and their committed offsets", compacted},
	kmeta.TransactionsLog.String(): {"the state of transactions", compacted},
	// The share coordinator deletes the records that it no longer needs. Its updates share a key, so compaction would lose all but the
	// last.
	kmeta.SharesLog.String(): {"the progress of share groups", []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "cleanup.policy", Value: new("delete")},
		{Name: "retention.ms", Value: new("-1")},
		{Name: "retention.bytes", Value: new("-1")},
	}},
	metadata.RemoteLogMetadataTopic: {holds: "the list of remote segments"}, // brokers ignore its retention settings
}

// checkInternal refuses an action that would lose state if the topic is internal, unless UnsafeInternalChangesKey allows it.
func (c *Controller) checkInternal(img *metadata.Image, code *kerr.Error, topic, action string) error {
	t, internal := internalTopics[topic]
	if !internal || c.Layers(img, c.options.NodeID).Of(UnsafeInternalChangesKey).Bool() {
		return nil
	}
	return refuse(code,
		fmt.Sprintf("%s %s would lose %s. To allow it, set the broker config %s=true.", action, topic, t.holds, UnsafeInternalChangesKey))
}

// checkInternalConfigs refuses to change a config of an internal topic to a value that loses state. before is nil for a new topic.
// Values that are inherited from the broker need no check, since brokers ignore them for these topics.
func (c *Controller) checkInternalConfigs(img *metadata.Image, topic string, before, after map[string]string) error {
	for _, keep := range internalTopics[topic].requiredConfigs {
		was, had := before[keep.Name]
		is, has := after[keep.Name]
		unchanged := had == has && was == is
		safeWhenUnset := !has && *keep.Value != "compact"
		if unchanged || safeWhenUnset {
			continue
		}
		option, _ := config.Lookup(config.Topic(), keep.Name)
		v := config.TopicValue(option, after, c.Layers(img, c.options.NodeID))
		var losesState bool
		if option.Type == config.List { // cleanup.policy
			losesState = slices.ContainsFunc(v.Items(), func(policy string) bool { return policy != *keep.Value })
		} else { // a retention limit
			losesState = v.Int64() >= 0
		}
		if losesState {
			return c.checkInternal(img, kerr.InvalidConfig, topic, fmt.Sprintf("Setting %s=%s on", keep.Name, v.Text))
		}
	}
	return nil
}

// withInternalConfigs returns the configs of a new topic. If a client creates an internal topic, the configs that preserve its state
// are added.
func withInternalConfigs(t *kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsRequestTopicConfig {
	configs := slices.Clip(t.Configs)
	for _, keep := range internalTopics[t.Topic].requiredConfigs {
		alreadySet := slices.ContainsFunc(configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == keep.Name })
		if keep.Name != "retention.bytes" && !alreadySet { // Kafka's own share state topic does not set retention.bytes
			configs = append(configs, keep)
		}
	}
	return configs
}
