package metadata

import (
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
)

// RemoteLogMetadataTopic records the remote segments of all partitions.
const RemoteLogMetadataTopic = "__remote_log_metadata"

// TieredKey is the topic config that turns tiered storage on.
const TieredKey = "remote.storage.enable"

// IsTrue parses the value of a boolean config.
func IsTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

// TieredSince reports whether a topic exists and is tiered, and an offset since which it has been so without a break.
// A snapshot does not keep that offset, so it can be later than the change, and differ between nodes.
func (i *Image) TieredSince(id kmeta.UUID) (since Offset, tiered bool) {
	if t := i.TopicByID(id); t != nil {
		if c, ok := i.configs.Get(configKey(TopicResource, t.Name)); ok {
			return c.tieredSince, IsTrue(c.values[TieredKey])
		}
	}
	return 0, false
}

// Tiered reports whether a topic exists and is tiered.
func (i *Image) Tiered(id kmeta.UUID) bool {
	_, tiered := i.TieredSince(id)
	return tiered
}

// TieredTopics returns the names of the tiered topics.
func (i *Image) TieredTopics() []string {
	return slices.DeleteFunc(i.ConfigResources(TopicResource), func(name string) bool { return i.Topic(name) == nil || !i.Tiered(i.Topic(name).ID) })
}
