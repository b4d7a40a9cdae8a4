package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// A restore creates its topics closed to clients, and opens each by deleting its metadata.RestoreKey. A topic can be closed only at its
// creation.

// A closure keeps producers from a new topic. It is requested among the topic's configs, and stored as a state config.
type closure struct {
	config string
	key    func(kmeta.UUID) string
	verb   string
	value  string // empty if the topic is open
}

var closures = []closure{
	{config: metadata.RestoreConfig, key: metadata.RestoreKey, verb: "restore"},
	{config: metadata.MirrorConfig, key: metadata.MirrorKey, verb: "mirror"},
}

// takeClosure removes the request for a closure from a new topic's configs, and returns the closure.
func (c *Controller) takeClosure(img *metadata.Image, m *mutator, t *kmsg.CreateTopicsRequestTopic) (closure, error) {
	for _, k := range closures {
		at := slices.IndexFunc(t.Configs, func(kv kmsg.CreateTopicsRequestTopicConfig) bool {
			return kv.Name == k.config && kv.Value != nil && *kv.Value != ""
		})
		if at < 0 {
			continue
		}
		k.value = strings.Clone(*t.Configs[at].Value)
		t.Configs = slices.Delete(slices.Clone(t.Configs), at, at+1)
		if !m.Allowed(acl.Alter, acl.Cluster, acl.ClusterName) {
			return k, refuse(kerr.ClusterAuthorizationFailed,
				fmt.Sprintf("%s needs Alter on the cluster to %s a topic.", m.Principal, k.verb))
		}
		if _, internal := internalTopics[t.Topic]; internal {
			return k, refuse(kerr.InvalidTopicException, "An internal topic cannot be restored or mirrored.")
		}
		return k, cmp.Or(c.checkBrokersCan(img, k.verb), checkLength(k.value))
	}
	return closure{}, nil
}

// records returns what must precede the topic's own records, so that no image shows the topic as open.
func (k closure) records(id kmeta.UUID) []kmeta.Record {
	if k.value == "" {
		return nil
	}
	return []kmeta.Record{metadata.StateConfig{Key: k.key(id), Value: k.value}.Record()}
}

// removeTopic returns the records that delete a topic and its state configs.
func removeTopic(img *metadata.Image, t *metadata.Topic) []kmeta.Record {
	recs := []kmeta.Record{&kmeta.RemoveTopicRecord{TopicID: t.ID}}
	for _, k := range closures {
		if _, set := img.Config(metadata.BrokerResource, "", k.key(t.ID)); set {
			recs = append(recs, metadata.StateConfig{Key: k.key(t.ID)}.Record())
		}
	}
	return append(recs, removeOriginals(img, t)...)
}

// restoredKeys returns a copy of the SCRAM stored key and server key that a restore sends in place of a salted password. It returns nil
// for an ordinary upsertion.
func restoredKeys(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) (keys []byte) {
	u.UnknownTags.Each(func(tag uint32, value []byte) {
		stored, _ := auth.ScramByNumber(u.Mechanism).Keys(nil)
		if tag == private.ScramKeysTag && len(u.SaltedPassword) == 0 && len(value) == 2*len(stored) {
			keys = slices.Clone(value)
		}
	})
	return keys
}
