package controller

import (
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

// A restore creates its topics closed, and opens them by deleting their metadata.RestoreKey. No topic is ever closed later.

// takeOrigin removes metadata.RestoreConfig from a topic's configs and returns its value, or "".
func (c *Controller) takeOrigin(img *metadata.Image, m *mutator, t *kmsg.CreateTopicsRequestTopic) (string, error) {
	at := slices.IndexFunc(t.Configs, func(kv kmsg.CreateTopicsRequestTopicConfig) bool {
		return kv.Name == metadata.RestoreConfig && kv.Value != nil && *kv.Value != ""
	})
	if at < 0 {
		return "", nil
	}
	origin := strings.Clone(*t.Configs[at].Value)
	t.Configs = slices.Delete(slices.Clone(t.Configs), at, at+1)
	if !m.Allowed(acl.Alter, acl.Cluster, acl.ClusterName) {
		return "", refuse(kerr.ClusterAuthorizationFailed, fmt.Sprintf("%s needs Alter on the cluster to restore a topic.", m.Principal))
	}
	if _, internal := internalTopics[t.Topic]; internal {
		return "", refuse(kerr.InvalidTopicException, "An internal topic cannot be restored.")
	}
	for b := range img.Brokers() {
		if b.ID != c.options.NodeID && !b.Has(private.RestoreFeature) {
			return "", refuse(kerr.InvalidRequest, fmt.Sprintf("Broker %d runs Apache Kafka or an older Quire, which cannot restore. Upgrade or unregister it.", b.ID))
		}
	}
	return origin, checkLength(origin)
}

// closeTopic returns the record, if any, that goes before those of a new topic, so that no image has the topic open.
func closeTopic(id kmeta.UUID, origin string) []kmeta.Record {
	if origin == "" {
		return nil
	}
	return []kmeta.Record{&kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: metadata.RestoreKey(id), Value: &origin}}
}

// removeTopic returns the records that delete a topic, and the key that kept it closed.
func removeTopic(img *metadata.Image, t *metadata.Topic) []kmeta.Record {
	recs := []kmeta.Record{&kmeta.RemoveTopicRecord{TopicID: t.ID}}
	if _, closed := img.Restoring(t); closed {
		recs = append(recs, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: metadata.RestoreKey(t.ID)})
	}
	return recs
}

// restoredKeys returns a copy of the stored key and the server key of an upsertion that has them instead of a password, or nil.
func restoredKeys(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) (keys []byte) {
	u.UnknownTags.Each(func(tag uint32, value []byte) {
		stored, _ := auth.ScramByNumber(u.Mechanism).Keys(nil)
		if tag == private.ScramKeysTag && len(u.SaltedPassword) == 0 && len(value) == 2*len(stored) {
			keys = slices.Clone(value)
		}
	})
	return keys
}
