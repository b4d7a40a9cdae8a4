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

// A restore creates its topics closed to clients, and opens each by deleting its metadata.RestoreKey. A topic can be closed only at its
// creation.

// takeRestoreOrigin removes metadata.RestoreConfig from a new topic's configs, and returns its value. It returns "" if the topic is not
// being restored.
func (c *Controller) takeRestoreOrigin(img *metadata.Image, m *mutator, t *kmsg.CreateTopicsRequestTopic) (string, error) {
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
			return "", refuse(kerr.InvalidRequest,
				fmt.Sprintf("Broker %d runs Apache Kafka or an older Quire, which cannot restore. Upgrade or unregister it.", b.ID))
		}
	}
	return origin, checkLength(origin)
}

// closeTopic returns the record that closes a topic for its restore, or nil if origin is empty. The record must precede the topic's own
// records, so that no image shows the topic as open.
func closeTopic(id kmeta.UUID, origin string) []kmeta.Record {
	if origin == "" {
		return nil
	}
	return []kmeta.Record{&kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: metadata.RestoreKey(id), Value: &origin}}
}

// removeTopic returns the records that delete a topic and, if it is being restored, its metadata.RestoreKey.
func removeTopic(img *metadata.Image, t *metadata.Topic) []kmeta.Record {
	recs := []kmeta.Record{&kmeta.RemoveTopicRecord{TopicID: t.ID}}
	if _, closed := img.Restoring(t); closed {
		recs = append(recs, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: metadata.RestoreKey(t.ID)})
	}
	return recs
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
