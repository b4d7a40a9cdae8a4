package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/wire"
)

// Metadata, versions 0-13. An empty topic list means all topics in v0, and none from v1 on, where null means all. v4 lets a client
// forbid automatic topic creation. v5 adds offline replicas, v7 leader epochs, v8 authorized operations on request, v10 topic
// ids in the response, and v12 lookup by id. v13 adds a top-level error, which this handler never sets.
//
// A topic that is created by the request is answered with an error, as in Kafka; the next request finds it.

func (h *Metadata) handleMetadata(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.MetadataRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.MetadataResponse)
	absent := h.confirmAbsence(ctx, req, &r)
	img := h.Image()
	view := h.view(img, req.Conn)
	h.borrowLeaders(ctx, req, &view, &r)
	// librdkafka forgets each broker that a response leaves out, and after an empty list it never connects again.
	resp.Brokers = view.brokers(view.serves)
	if len(resp.Brokers) == 0 {
		resp.Brokers = view.brokers(func(*metadata.Broker) bool { return true })
	}
	if len(resp.Brokers) == 0 {
		return wire.Close(errors.New("no broker is registered with the client's listener"))
	}
	resp.ClusterID, resp.ControllerID = &h.ClusterID, view.adminBroker()
	if r.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = clusterOperations(req)
	}
	allTopics := r.Topics == nil || (r.Version == 0 && len(r.Topics) == 0)
	if allTopics {
		if err := req.ReserveAbout(clusterBytes(img)); err != nil {
			return wire.Close(err)
		}
		resp.Topics = make([]kmsg.MetadataResponseTopic, 0, img.TopicCount())
		for t := range img.Topics() {
			if req.Has(acl.Describe, acl.Topic, t.Name) {
				resp.Topics = append(resp.Topics, view.topic(req, t, &r))
			}
		}
		return view.reply(req.Conn, resp)
	}
	if err := req.ReserveAbout(metadataBytes(img, r.Topics)); err != nil {
		return wire.Close(err)
	}
	h.lookUp(ctx, req, &view, &r, resp, absent)
	return view.reply(req.Conn, resp)
}

// brokers lists the selected brokers that have the view's listener.
func (v *view) brokers(selected func(*metadata.Broker) bool) (all []kmsg.MetadataResponseBroker) {
	for b := range v.img.Brokers() {
		if host, port, ok := v.address(b); ok && selected(b) {
			all = append(all, kmsg.MetadataResponseBroker{NodeID: b.ID, Host: host, Port: port, Rack: b.Rack})
		}
	}
	return all
}

// lookUp describes each topic that a request names by name or id once, and creates the missing ones if that is allowed.
// absent is the error code for a name that the view lacks.
func (h *Metadata) lookUp(
	ctx context.Context, req *wire.Request, view *view, r *kmsg.MetadataRequest, resp *kmsg.MetadataResponse, absent int16,
) {
	byID := false
	for _, t := range r.Topics {
		if r.Version < 12 && (t.Topic == nil || t.TopicID != [16]byte{}) {
			h.refuseMetadata(r, resp)
			return
		}
		byID = byID || t.TopicID != [16]byte{}
	}
	create := r.AllowAutoTopicCreation && h.autoCreate
	var missing []string
	seen := make(map[string]bool, len(r.Topics))
	for _, t := range r.Topics {
		if byID {
			// If any topic is requested by id, all names are ignored.
			if t.TopicID == [16]byte{} || seen[string(t.TopicID[:])] {
				continue
			}
			seen[string(t.TopicID[:])] = true
			if topic := view.img.TopicByID(t.TopicID); topic != nil && req.Allowed(acl.Describe, acl.Topic, topic.Name) {
				resp.Topics = append(resp.Topics, view.topic(req, topic, r))
			} else {
				rt := kmsg.NewMetadataResponseTopic()
				rt.TopicID, rt.ErrorCode = t.TopicID, kerr.UnknownTopicID.Code
				if topic != nil {
					rt.ErrorCode = codeTopicAuthorization
				}
				resp.Topics = append(resp.Topics, rt)
			}
			continue
		}
		if t.Topic == nil || seen[*t.Topic] {
			continue
		}
		name := *t.Topic
		seen[name] = true
		visible := req.Allowed(acl.Describe, acl.Topic, name)
		if topic := view.img.Topic(name); topic != nil && visible {
			resp.Topics = append(resp.Topics, view.topic(req, topic, r))
			continue
		}
		rt := kmsg.NewMetadataResponseTopic()
		rt.Topic, rt.IsInternal = t.Topic, visible && coordinator.IsInternalTopic(name)
		switch {
		case !visible, create && !mayCreate(req, name):
			rt.ErrorCode = codeTopicAuthorization
		case controller.CheckTopicName(name) != nil:
			rt.ErrorCode = kerr.InvalidTopicException.Code
		case view.existing[name]:
			rt.ErrorCode = kerr.LeaderNotAvailable.Code
		default:
			rt.ErrorCode = absent
			if r.IncludeTopicAuthorizedOperations {
				rt.AuthorizedOperations = req.Session().Operations(acl.Topic, name)
			}
			if create {
				missing = append(missing, name)
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	if len(missing) == 0 {
		return
	}
	req.Waits()
	codes := h.createMissing(acl.NewContext(ctx, req.Session()), missing, creatingCode(r.Version))
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		if rt.Topic == nil {
			continue
		}
		if code, ok := codes[*rt.Topic]; ok {
			rt.ErrorCode = code
		}
	}
}

// creatingCode is the answer for a topic that the request is creating. Kafka with ZooKeeper gives LEADER_NOT_AVAILABLE, and with KRaft
// UNKNOWN_TOPIC_OR_PARTITION, on which KafkaJS does not ask again. Only its version gets the former: aiokafka and rskafka, which
// use older ones, report an unknown topic by the latter.
func creatingCode(version int16) int16 {
	const ofKafkaJS = 6
	if version == ofKafkaJS {
		return kerr.LeaderNotAvailable.Code
	}
	return kerr.UnknownTopicOrPartition.Code
}

// autoCreateTimeout bounds how long Metadata waits for an active controller.
const autoCreateTimeout = time.Second

// createMissing creates topics with the broker's defaults, or internal topics with their own settings. It returns the error code
// for each topic of the response, which is askAgain unless the creation was refused.
func (h *Metadata) createMissing(ctx context.Context, names []string, askAgain int16) map[string]int16 {
	ctx, cancel := context.WithTimeout(ctx, autoCreateTimeout)
	defer cancel()
	// The controller's defaults apply only where this broker has none of its own.
	settings := h.Config(h.Image())
	own := func(key string) int64 {
		if v := settings.Of(key); v.Source != config.Default {
			return v.Int64()
		}
		return -1
	}
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version = 7
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic = name
		t.NumPartitions = int32(own("num.partitions"))
		t.ReplicationFactor = int16(own("default.replication.factor"))
		if coordinator.IsInternalTopic(name) {
			t = coordinator.TopicSpec(name, h.Config(h.Image()))
		} else if name == tiered.MetadataTopic {
			t = tiered.TopicSpec(settings)
		}
		r.Topics = append(r.Topics, t)
	}
	codes := make(map[string]int16, len(names))
	for _, t := range h.CreateTopics(ctx, r).Topics {
		switch t.ErrorCode {
		case 0, kerr.TopicAlreadyExists.Code, kerr.RequestTimedOut.Code, kerr.ThrottlingQuotaExceeded.Code:
			codes[t.Topic] = askAgain
		default:
			codes[t.Topic] = t.ErrorCode
		}
		if h.Image().MirrorName(t.Topic).State.IsCopy() { // a mirror will create it
			codes[t.Topic] = askAgain
		}
	}
	return codes
}

// refuseMetadata answers a request that has topic ids or null names in a version that does not support them.
func (h *Metadata) refuseMetadata(r *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	for _, t := range r.Topics {
		rt := kmsg.NewMetadataResponseTopic()
		rt.ErrorCode, rt.Topic = kerr.InvalidRequest.Code, t.Topic
		if t.Topic == nil {
			rt.Topic = kmsg.StringPtr("")
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

func (v *view) topic(req *wire.Request, t *metadata.Topic, r *kmsg.MetadataRequest) kmsg.MetadataResponseTopic {
	rt := kmsg.NewMetadataResponseTopic()
	rt.Topic = &t.Name
	rt.TopicID = t.ID
	rt.IsInternal = listedAsInternal(t.Name)
	r.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == private.MirrorStateTag {
			rt.UnknownTags.Set(tag, []byte(v.img.Mirror(t).State))
		}
	})
	if r.IncludeTopicAuthorizedOperations {
		rt.AuthorizedOperations = req.Session().Operations(acl.Topic, t.Name)
	}
	rt.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for i := range t.Partitions {
		p := v.partition(t, i)
		rp := kmsg.NewMetadataResponseTopicPartition()
		rp.Partition = int32(i)
		rp.Leader = p.Leader
		rp.LeaderEpoch = int32(p.LeaderEpoch)
		rp.Replicas, rp.ISR = p.Replicas, p.ISR
		rp.OfflineReplicas = v.offline(p)
		rp.ErrorCode = v.leaderCode(p, r.Version)
		if rp.ErrorCode != 0 {
			rp.Leader = -1
		}
		if r.Version == 0 && rp.ErrorCode == 0 && len(rp.OfflineReplicas) > 0 {
			// v0 cannot say which replicas are offline: it leaves them out.
			rp.ErrorCode = kerr.ReplicaNotAvailable.Code
			rp.Replicas = slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool {
				return slices.Contains(rp.OfflineReplicas, id)
			})
		}
		rt.Partitions = append(rt.Partitions, rp)
	}
	return rt
}

// leaderCode returns the error code for a partition's leader, as a client of the view's listener sees it.
func (v *view) leaderCode(p *metadata.Partition, version int16) int16 {
	b := v.img.Broker(p.Leader)
	if !v.serves(b) {
		return kerr.LeaderNotAvailable.Code
	}
	if _, _, ok := v.address(b); !ok {
		if version < 6 { // LISTENER_NOT_FOUND exists from v6 on
			return kerr.LeaderNotAvailable.Code
		}
		return kerr.ListenerNotFound.Code
	}
	return 0
}

// offline returns the replicas whose brokers or directories are offline.
func (v *view) offline(p *metadata.Partition) []int32 {
	var ids []int32
	for _, id := range p.Replicas {
		if b := v.img.Broker(id); b == nil || b.Fenced || !b.HasOnline(p.Directory(id)) {
			ids = append(ids, id)
		}
	}
	return ids
}

// listedAsInternal reports whether clients should leave a topic out of their lists and pattern subscriptions.
func listedAsInternal(topic string) bool {
	return coordinator.IsInternalTopic(topic) || topic == metadata.MirrorTopic
}
