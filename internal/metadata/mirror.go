package metadata

import (
	"encoding/json"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

const (
	// MirrorConfig is like RestoreConfig, but creates the topic read-only. Its value is a private.Mirror, as JSON.
	MirrorConfig = "quire.mirror"
	// MirrorTopic is private.MirrorTopic.
	MirrorTopic = private.MirrorTopic
	// OwnProducerIDs is an id that no cluster reaches by counting. The target of a mirror counts on from a random id between it and
	// twice as much, so that a producer which comes over from another cluster shares its id with none of the target.
	OwnProducerIDs = 1 << 46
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

// MirrorName returns what is stored about a name, or the zero value.
func (i *Image) MirrorName(topic string) private.Mirror {
	text, _ := i.Config(BrokerResource, "", NamePrefix+topic)
	return ParseMirror(text)
}

// MirrorNames returns all names that are reserved or handed over. It is never nil.
func (i *Image) MirrorNames() map[string]private.Mirror {
	names := map[string]private.Mirror{}
	for key, text := range i.Configs(BrokerResource, "") {
		if name, found := strings.CutPrefix(key, NamePrefix); found {
			names[name] = ParseMirror(text)
		}
	}
	return names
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
