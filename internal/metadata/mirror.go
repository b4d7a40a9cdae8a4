package metadata

import (
	"encoding/json"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

const (
	// MirrorConfig is like RestoreConfig, but creates the topic read-only. Its value is a private.Mirror, as JSON.
	MirrorConfig = "quire.mirror"
	// MirrorTopic holds the progress of the mirror into this cluster. Only package mirror reads it.
	MirrorTopic = "__quire_mirror"
)

// MirrorKey names the config that holds a topic's private.Mirror. It is deleted with the topic.
func MirrorKey(id kmeta.UUID) string { return MirrorPrefix + id.String() }

// ParseMirror reads the value of a MirrorKey. It returns the zero value for a malformed one.
func ParseMirror(text string) (m private.Mirror) {
	if json.Unmarshal([]byte(text), &m) != nil {
		return private.Mirror{}
	}
	return m
}

// Mirror returns a topic's part in a mirror. It is zero if the topic is nil, or has none.
func (i *Image) Mirror(t *Topic) private.Mirror {
	if t == nil || !i.state.hasMirrors {
		return private.Mirror{}
	}
	text, set := i.Config(BrokerResource, "", MirrorKey(t.ID))
	if !set {
		return private.Mirror{}
	}
	return ParseMirror(text)
}

// ReadOnlyTopics yields the copies, and the topics that have moved to another cluster.
func (i *Image) ReadOnlyTopics(yield func(*Topic, private.Mirror) bool) {
	if !i.state.hasMirrors {
		return
	}
	for t := range i.Topics() {
		if m := i.Mirror(t); m.State.ReadOnly() && t.Name != MirrorTopic && !yield(t, m) {
			return
		}
	}
}
