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
		case internal || (is.State.IsCopy() && !was.State.IsCopy()):
			return refuse(kerr.InvalidRequest, fmt.Sprintf("Topic %s cannot get the state %q.", t.Name, is.State))
		case is.State.ReadOnly() && !was.State.ReadOnly():
			if err := c.checkBrokersCan(img, private.MirrorFeature, "keep a topic read-only"); err != nil {
				return err
			}
		}
	}
	return nil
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
