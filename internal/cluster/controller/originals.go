package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// originalsMax bounds the originals of a topic, which are removed in one batch with it.
const originalsMax = 2000

// addsOriginal reports whether a change stores a metadata.Original instead of changing a topic's configs.
func (ch *configChange) addsOriginal() bool {
	if ch.resource != metadata.TopicResource || ch.whole || len(ch.ops) != 1 || ch.ops[0].value == nil {
		return false
	}
	return slices.Contains([]string{metadata.CopyOfConfig, metadata.SharedCopyOfConfig, metadata.DeadLettersOfConfig}, ch.ops[0].key)
}

// checkMayAddOriginal leaves dead letters to the brokers.
func (ch *configChange) checkMayAddOriginal(session acl.Session) error {
	switch op := ch.ops[0]; {
	case op.key == metadata.DeadLettersOfConfig:
		if !session.Allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
			return kerr.ClusterAuthorizationFailed
		}
	case !session.Allowed(acl.AlterConfigs, acl.Topic, ch.name) || !session.Allowed(acl.Read, acl.Topic, *op.value):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// decideOriginal returns the records that give a topic an original, and the originals of that one. Repeating the change does nothing.
func (ch *configChange) decideOriginal(img *metadata.Image) (recs []kmeta.Record, _ error) {
	to, from := img.Topic(ch.name), img.Topic(*ch.ops[0].value)
	if to == nil || from == nil {
		return nil, refuse(kerr.UnknownTopicOrPartition, "The copy or its original does not exist.")
	}
	direct := metadata.Original{Name: strings.Clone(from.Name), ID: from.ID, DeadLetters: ch.ops[0].key == metadata.DeadLettersOfConfig}
	added := append(slices.Clone(img.Originals(from.Name)), direct)
	added = slices.DeleteFunc(added, func(o metadata.Original) bool { return o.ID == to.ID })
	// If the topic began as a copy of the same records, a key means the same in those that it has and in the appended ones.
	have := img.Originals(to.Name)
	beganAsCopy := slices.ContainsFunc(added, func(o metadata.Original) bool {
		return !o.Shared && !o.DeadLetters && slices.Contains(have, o)
	})
	if ch.ops[0].key == metadata.SharedCopyOfConfig && !beganAsCopy { // the earlier originals now share the topic too
		added = slices.Concat(slices.DeleteFunc(slices.Clone(have), func(o metadata.Original) bool { return o.DeadLetters }), added)
		for i := range added {
			added[i].Shared = true
		}
	}
	all := metadata.WithOriginals(have, added...)
	if len(all) > originalsMax {
		const text = "Topic %s has records of %d other topics. Use a new topic."
		return nil, refuse(kerr.PolicyViolation, fmt.Sprintf(text, to.Name, len(have)))
	}
	for _, o := range all {
		if !slices.Contains(have, o) {
			recs = append(recs, o.Config(to.ID).Record())
		}
	}
	return recs, nil
}

// removeOriginals returns the records that remove the originals of a topic that is deleted.
func removeOriginals(img *metadata.Image, t *metadata.Topic) (recs []kmeta.Record) {
	for _, o := range img.Originals(t.Name) {
		recs = append(recs, metadata.StateConfig{Key: o.Config(t.ID).Key}.Record())
	}
	return recs
}
