package controller

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// checkMirrors refuses a change of a topic's private.Mirror that was made without knowing the one before. So a command that was
// suspended cannot make a promoted topic read-only again.
func (c *Controller) checkMirrors(img *metadata.Image, before, after map[string]string) error {
	for key, text := range after {
		idText, isMirror := strings.CutPrefix(key, metadata.MirrorPrefix)
		if !isMirror || text == before[key] {
			continue
		}
		id, err := kmeta.ParseUUID(idText)
		t := img.TopicByID(id)
		if err != nil || t == nil {
			return refuse(kerr.UnknownTopicID, key+" names no topic.")
		}
		was, is := metadata.ParseMirror(before[key]), metadata.ParseMirror(text)
		_, internal := internalTopics[t.Name]
		switch {
		case is.Revision != was.Revision+1:
			return refuse(kerr.InvalidUpdateVersion, fmt.Sprintf("Another command has changed the mirror of topic %s.", t.Name))
		case internal || (is.State.IsCopy() && !was.State.ReadOnly()):
			return refuse(kerr.InvalidRequest, fmt.Sprintf("Topic %s cannot get the state %q.", t.Name, is.State))
		case is.State.ReadOnly() && !was.State.ReadOnly():
			if err := c.checkBrokersCan(img, "keep a topic read-only"); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkMirrorNames is checkMirrors for names. One that was handed over must be reserved again before it can be freed.
func checkMirrorNames(before, after map[string]string) error {
	for _, configs := range []map[string]string{before, after} {
		for key := range configs {
			name, isName := strings.CutPrefix(key, metadata.NamePrefix)
			if !isName || before[key] == after[key] {
				continue
			}
			was, is := metadata.ParseMirror(before[key]), metadata.ParseMirror(after[key])
			if freed := after[key] == "" && was.State != private.Promoted; freed {
				continue
			}
			if is.Revision != was.Revision+1 {
				return refuse(kerr.InvalidUpdateVersion, fmt.Sprintf("Another command has changed the mirror of topic %s.", name))
			}
			if _, internal := internalTopics[name]; internal {
				return refuse(kerr.InvalidTopicException, "An internal topic cannot be mirrored.")
			}
			if err := CheckTopicName(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// keepName returns the records that precede a topic's deletion: a copy leaves its name reserved, and a promoted topic handed over.
func keepName(img *metadata.Image, t *metadata.Topic) ([]kmeta.Record, error) {
	m, was := img.Mirror(t), img.MirrorName(t.Name)
	name := private.Mirror{State: private.Mirroring, Revision: was.Revision + 1, Cluster: m.Cluster, TopicID: m.TopicID, Created: m.Created}
	switch source, taken := m.TakenFrom(); {
	case m.State == private.Moved && was.State != "": // a reversal has reserved it
		return nil, nil
	case taken:
		name.State, name.Cluster = private.Promoted, source
	case !m.State.IsCopy() || t.Name == metadata.MirrorTopic:
		return nil, nil
	}
	text, err := name.Encode()
	return []kmeta.Record{metadata.StateConfig{Key: metadata.NamePrefix + t.Name, Value: text}.Record()}, err
}

// takeName keeps clients from a reserved name, and the mirror from one that is handed over. Its records end what the new topic replaces.
func takeName(img *metadata.Image, name string, k closure) ([]kmeta.Record, error) {
	m, isCopy := img.MirrorName(name), k.config == metadata.MirrorConfig
	switch handedOver := m.State == private.Promoted; {
	case m.State == "" || (handedOver && !isCopy):
		return nil, nil
	case handedOver && m.Cluster == metadata.ParseMirror(k.value).Cluster:
		return nil, refuse(kerr.PolicyViolation,
			fmt.Sprintf("Topic %s was promoted in this cluster. To copy it again, run quire mirror reserve %[1]s.", name))
	case k.value == "":
		return nil, refuse(kerr.PolicyViolation,
			fmt.Sprintf("The name %s is reserved for a mirror. To take it over, run quire mirror failover %[1]s.", name))
	}
	return []kmeta.Record{metadata.StateConfig{Key: metadata.NamePrefix + name}.Record()}, nil
}

// checkMayGrow lets only its mirror add partitions to a copy. Others would have no source, and would move keys after a promotion.
func checkMayGrow(img *metadata.Image, t *kmsg.CreatePartitionsRequestTopic) error {
	var asked private.MirrorState
	t.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == private.MirrorStateTag {
			asked = private.MirrorState(value)
		}
	})
	if state := img.Mirror(img.Topic(t.Topic)).State; asked != state && (state.IsCopy() || asked != "") {
		return refuse(kerr.PolicyViolation, fmt.Sprintf("Topic %s is a mirror. Add the partitions to its source.", t.Topic))
	}
	return nil
}
