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
	"github.com/quire-log/quire/internal/security/acl"
)

// These limits bound the stored erase requests, which every node holds in memory. A request counts for its topic's name even after the
// topic was deleted, because a restore still needs it.
const (
	// erasureTopicBytesMax is enough for 390,000 keys.
	erasureTopicBytesMax = 8 << 20
	// Once all requests exceed erasureSharedBytes, a topic may use only erasureReservedBytes. So a few topics cannot block the others.
	erasureSharedBytes   = 32 << 20
	erasureReservedBytes = 64 << 10
	erasureBytesMax      = 64 << 20
)

// changesErasure reports whether a change adds or removes an erase request instead of changing a topic's configs.
func (ch *configChange) changesErasure() bool {
	if ch.resource != metadata.TopicResource || ch.whole || len(ch.ops) == 0 {
		return false
	}
	for _, op := range ch.ops {
		isEraseKey := strings.HasPrefix(op.key, metadata.EraseConfigPrefix) || strings.HasPrefix(op.key, metadata.ForgetErasePrefix)
		if op.value == nil || (!isEraseKey && !strings.HasPrefix(op.key, metadata.CopiedErasePrefix)) {
			return false
		}
	}
	return true
}

// copiesErasure reports whether a change of the erase requests adds one that a mirror has brought from another cluster.
func (ch *configChange) copiesErasure() bool {
	return strings.HasPrefix(ch.ops[0].key, metadata.CopiedErasePrefix)
}

// checkMayErase lets a mirror erase by the right with which it also deletes the records of its copies.
func (ch *configChange) checkMayErase(session acl.Session) error {
	switch topic := ch.name; {
	case ch.copiesErasure() && !session.Allowed(acl.Alter, acl.Cluster, acl.ClusterName):
		return refuse(kerr.ClusterAuthorizationFailed, fmt.Sprintf("%s needs Alter on the cluster to copy an erasure.", session.Principal))
	case !ch.copiesErasure() && !session.Allowed(acl.Delete, acl.Topic, topic):
		return refuse(kerr.TopicAuthorizationFailed, fmt.Sprintf("%s needs Delete on topic %s to erase from it.", session.Principal, topic))
	}
	return nil
}

// decideErasure returns the records that store or remove one erase request. Repeating the change does nothing.
func (c *Controller) decideErasure(img *metadata.Image, ch *configChange) ([]kmeta.Record, error) {
	before := img.Configs(metadata.BrokerResource, "")
	if id, forget := strings.CutPrefix(ch.ops[0].key, metadata.ForgetErasePrefix); forget && len(ch.ops) == 1 {
		return forgetErasure(before, ch.name, id)
	}
	sent := map[string]string{}
	for _, op := range ch.ops {
		sent[op.key] = *op.value
	}
	prefix, fits := metadata.EraseConfigPrefix, func(r *erasedkeys.Request) bool { return !r.Copied && r.Salt == c.options.ClusterID }
	if ch.copiesErasure() {
		prefix, fits = metadata.CopiedErasePrefix, func(r *erasedkeys.Request) bool { return r.Copied && isMirrored(img, ch.name) }
	}
	requests, err := erasedkeys.Parse(prefix, sent)
	if err != nil || len(requests) != 1 || requests[0].Topic != ch.name || !fits(requests[0]) {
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
	return configRecords(&configChange{resource: metadata.BrokerResource}, nil, added), c.checkErasable(img, r)
}

func isMirrored(img *metadata.Image, topic string) bool {
	return img.Mirror(img.Topic(topic)).State != ""
}

// forgetErasure returns the records that remove a topic's erase request from the cluster's configs.
func forgetErasure(configs map[string]string, topic, id string) ([]kmeta.Record, error) {
	ofRequest := maps.Clone(configs)
	maps.DeleteFunc(ofRequest, func(key, _ string) bool { return !strings.HasPrefix(key, metadata.ErasePrefix+id+".") })
	stored, err := erasedkeys.Parse(metadata.ErasePrefix, ofRequest)
	belongsToTopic := err == nil && len(stored) == 1 && stored[0].Topic == topic
	if len(ofRequest) > 0 && !belongsToTopic {
		return nil, refuse(kerr.InvalidRequest, fmt.Sprintf("%.40q is not an erase request of topic %s.", id, topic))
	}
	if all, err := erasedkeys.LoadRegistry(configs, nil); err == nil && belongsToTopic {
		if first := all.NeededBy(stored[0]); first != nil {
			return nil, refuse(kerr.PolicyViolation,
				fmt.Sprintf("Request %s repeats request %s of topic %s for a copy. Remove that one too.", id, first.ID, first.Topic))
		}
	}
	return configRecords(&configChange{resource: metadata.BrokerResource}, ofRequest, nil), nil
}

// checkErasureSize refuses a new erase request that exceeds a limit. all and ofTopic are the stored bytes of the cluster and of the
// topic, including the new request.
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

// checkErasable refuses an erase request that some broker could not carry out, or that no longer matches its topic.
func (c *Controller) checkErasable(img *metadata.Image, r *erasedkeys.Request) error {
	t := img.Topic(r.Topic)
	if _, internal := internalTopics[r.Topic]; internal {
		return refuse(kerr.InvalidTopicException, "Keys cannot be erased from an internal topic.")
	}
	if err := c.checkSchemasTopic(img, kerr.PolicyViolation, r.Topic, "Erasing keys from"); err != nil {
		return err
	}
	if t == nil || t.ID != r.TopicID {
		return refuse(kerr.UnknownTopicID, "The topic '"+r.Topic+"' was deleted meanwhile.")
	}
	if _, closed := img.Restoring(t); closed {
		return refuse(kerr.PolicyViolation, "The topic '"+r.Topic+"' is being restored. Erase from it once it is open.")
	}
	if err := c.checkBrokersCan(img, "erase"); err != nil {
		return err
	}
	// With an end offset from an earlier leader epoch, the records that were written since would not be erased.
	sameEpoch := func(p *metadata.Partition, end erasedkeys.Position) bool {
		return int32(p.LeaderEpoch) == int32(end.Epoch)
	}
	if !slices.EqualFunc(t.Partitions, r.Ends, sameEpoch) {
		return refuse(kerr.FencedLeaderEpoch, "The partitions or their leaders have changed meanwhile.")
	}
	return nil
}
