package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
)

// These bound the stored requests, which every node holds in memory. Requests count for their topic's name, also after the
// topic was deleted, because a restore still needs them.
const (
	// erasureTopicBytesMax is enough for 390,000 keys.
	erasureTopicBytesMax = 8 << 20
	// Beyond erasureSharedBytes in all, a topic may have only erasureReservedBytes. So a few topics cannot block the others.
	erasureSharedBytes   = 32 << 20
	erasureReservedBytes = 64 << 10
	erasureBytesMax      = 64 << 20
)

// changesErasure reports whether a change adds or removes an erase request instead of changing a topic's configs.
func (ch *configChange) changesErasure() bool {
	return ch.resource == metadata.TopicResource && !ch.whole && len(ch.ops) > 0 && !slices.ContainsFunc(ch.ops, func(op configOp) bool {
		return op.value == nil || !strings.HasPrefix(op.key, metadata.EraseConfigPrefix) && !strings.HasPrefix(op.key, metadata.ForgetErasePrefix)
	})
}

func checkMayErase(session acl.Session, topic string) error {
	if !session.Allowed(acl.Delete, acl.Topic, topic) {
		return refuse(kerr.TopicAuthorizationFailed, fmt.Sprintf("%s needs Delete on topic %s to erase from it.", session.Principal, topic))
	}
	return nil
}

// decideErasure returns the records that store or remove one request. Repeating the change does nothing.
func (c *Controller) decideErasure(img *metadata.Image, ch *configChange) ([]kmeta.Record, error) {
	before := img.Configs(metadata.BrokerResource, "")
	after := maps.Clone(before)
	if id, forget := strings.CutPrefix(ch.ops[0].key, metadata.ForgetErasePrefix); forget && len(ch.ops) == 1 {
		own := func(key, _ string) bool { return strings.HasPrefix(key, metadata.ErasePrefix+id+".") }
		maps.DeleteFunc(after, func(key, value string) bool { return !own(key, value) })
		if stored, _ := erasedkeys.Parse(metadata.ErasePrefix, after); len(after) > 0 && (len(stored) != 1 || stored[0].Topic != ch.name) {
			return nil, refuse(kerr.InvalidRequest, fmt.Sprintf("%.40q is not an erase request of topic %s.", id, ch.name))
		}
		return difference(&configChange{resource: metadata.BrokerResource}, after, nil), nil
	}
	sent := map[string]string{}
	for _, op := range ch.ops {
		sent[op.key] = *op.value
	}
	requests, err := erasedkeys.Parse(metadata.EraseConfigPrefix, sent)
	if err != nil || len(requests) != 1 || requests[0].Topic != ch.name || requests[0].Salt != c.options.ClusterID {
		return nil, refuse(kerr.InvalidRequest, fmt.Sprintf("Expected one erase request for topic %s of this cluster (%v).", ch.name, err))
	}
	r := requests[0]
	added, err := r.Configs(metadata.ErasePrefix)
	if err != nil {
		return nil, err
	}
	if first := metadata.ErasePrefix + r.ID + ".0"; before[first] != "" {
		for key, value := range added {
			if before[key] != value {
				return nil, refuse(kerr.InvalidRequest, "Another erase request has the id "+r.ID+".")
			}
		}
		return nil, nil
	}
	all, ofTopic := erasedkeys.StoredBytes(metadata.ErasePrefix, before, r.Topic)
	size, _ := erasedkeys.StoredBytes(metadata.ErasePrefix, added, r.Topic)
	if err := checkErasureSize(r.Topic, all+size, ofTopic+size); err != nil {
		return nil, err
	}
	return difference(&configChange{resource: metadata.BrokerResource}, nil, added), c.checkErasable(img, r)
}

// checkErasureSize takes the bytes that all requests, and those of the topic, would have with a new one.
func checkErasureSize(topic string, all, ofTopic int) error {
	const advice = " Remove those that no backup needs with quire erase forget; quire erase status lists them, also for deleted topics."
	switch {
	case ofTopic > erasureTopicBytesMax:
		return refuse(kerr.PolicyViolation, "Topic "+topic+" has too many erase requests."+advice)
	case all > erasureBytesMax, all > erasureSharedBytes && ofTopic > erasureReservedBytes:
		return refuse(kerr.PolicyViolation, "The cluster holds too many erase requests."+advice)
	}
	return nil
}

func (c *Controller) checkErasable(img *metadata.Image, r *erasedkeys.Request) error {
	t := img.Topic(r.Topic)
	if _, internal := internalTopics[r.Topic]; internal {
		return refuse(kerr.InvalidTopicException, "Keys cannot be erased from an internal topic.")
	} else if t == nil || t.ID != r.TopicID {
		return refuse(kerr.UnknownTopicID, "The topic '"+r.Topic+"' was deleted meanwhile.")
	} else if _, closed := img.Restoring(t); closed {
		return refuse(kerr.PolicyViolation, "The topic '"+r.Topic+"' is being restored. Erase from it once it is open.")
	}
	for b := range img.Brokers() {
		if b.ID != c.options.NodeID && !b.Has(private.EraseFeature) {
			return refuse(kerr.InvalidRequest, fmt.Sprintf("Broker %d runs Apache Kafka or an older Quire, which cannot erase. Upgrade or unregister it.", b.ID))
		}
	}
	// An end from an earlier leader epoch would spare the records that were written since.
	if !slices.EqualFunc(t.Partitions, r.Ends, func(p *metadata.Partition, end erasedkeys.Position) bool {
		return int32(p.LeaderEpoch) == int32(end.Epoch)
	}) {
		return refuse(kerr.FencedLeaderEpoch, "The partitions or their leaders have changed meanwhile.")
	}
	return nil
}
