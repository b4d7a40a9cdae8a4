package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// FindCoordinator, versions 0-6: v1 adds the key type, v4 several keys at once, v6 share coordinators.
// The coordinator of a key is the leader of its partition in an internal topic, which the first request creates. Kafka answers
// COORDINATOR_NOT_AVAILABLE until that topic exists, whereas Quire waits for it.

const (
	coordinatorGroup       = 0
	coordinatorTransaction = 1
	coordinatorShare       = 2
)

var coordinatorTopics = map[int8]string{
	coordinatorGroup:       coordinator.OffsetsTopic,
	coordinatorTransaction: coordinator.TransactionsTopic,
	coordinatorShare:       coordinator.ShareStateTopic,
}

func (h *Metadata) handleFindCoordinator(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.FindCoordinatorRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
	v := h.view(h.Image(), req.Conn)
	if topic, known := coordinatorTopics[r.CoordinatorType]; known {
		h.borrowLeaders(ctx, req, &v, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	}
	if r.Version < 4 {
		c := h.findCoordinator(ctx, req, &v, &r, r.CoordinatorKey)
		resp.ErrorCode = c.ErrorCode
		resp.NodeID = c.NodeID
		resp.Host = c.Host
		resp.Port = c.Port
		resp.ErrorMessage = kmsg.StringPtr("NONE") // as Kafka has it
		if e := kerr.TypedErrorForCode(c.ErrorCode); e != nil {
			resp.ErrorMessage = &e.Description
		}
		return v.reply(req.Conn, resp)
	}
	for _, key := range r.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, h.findCoordinator(ctx, req, &v, &r, key))
	}
	return v.reply(req.Conn, resp)
}

// findCoordinator finds the coordinator of one key.
func (h *Metadata) findCoordinator(
	ctx context.Context, req *wire.Request, v *view, r *kmsg.FindCoordinatorRequest, key string,
) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key = key
	c.NodeID = -1
	c.Port = -1
	c.ErrorMessage = kmsg.StringPtr("") // Kafka sends an empty message from v4 on
	refuse := func(e *kerr.Error) kmsg.FindCoordinatorResponseCoordinator {
		c.ErrorCode = e.Code
		return c
	}
	switch {
	case r.CoordinatorType == coordinatorGroup && !req.Allowed(acl.Describe, acl.Group, key):
		return refuse(kerr.GroupAuthorizationFailed)
	case r.CoordinatorType == coordinatorTransaction && !req.Allowed(acl.Describe, acl.TransactionalID, key):
		return refuse(kerr.TransactionalIDAuthorizationFailed)
	case r.CoordinatorType == coordinatorShare && r.Version >= 6 && !req.Allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName):
		return refuse(kerr.ClusterAuthorizationFailed)
	case r.CoordinatorType == coordinatorGroup, r.CoordinatorType == coordinatorTransaction:
	case r.CoordinatorType == coordinatorShare && r.Version >= 6:
		k, ok := share.ParseKey(key)
		if !ok {
			return refuse(kerr.InvalidRequest)
		}
		key = k.String()
	default:
		return refuse(kerr.InvalidRequest)
	}
	img, topic := h.Image(), coordinatorTopics[r.CoordinatorType]
	t := img.Topic(topic)
	if t == nil {
		req.Waits()
		if !h.createInternal(ctx, topic) {
			return refuse(kerr.CoordinatorNotAvailable)
		}
		img = h.Image()
		if t = img.Topic(topic); t == nil {
			return refuse(kerr.CoordinatorNotAvailable) // deleted again
		}
	}
	leader := img.Broker(v.partition(t, int(coordinator.PartitionFor(t, key))).Leader)
	if !v.serves(leader) {
		return refuse(kerr.CoordinatorNotAvailable)
	}
	host, port, ok := v.address(leader)
	if !ok {
		return refuse(kerr.CoordinatorNotAvailable)
	}
	c.NodeID = leader.ID
	c.Host = host
	c.Port = port
	return c
}

// createTimeout bounds how long a client waits for a coordinator's topic.
const createTimeout = 10 * time.Second

// createInternal creates a coordinator's topic, and reports whether it exists now.
func (h *Metadata) createInternal(ctx context.Context, topic string) bool {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version = 7
	r.Topics = append(r.Topics, coordinator.TopicSpec(topic, h.Config(h.Image())))
	answer := h.CreateTopics(ctx, r).Topics[0]
	switch answer.ErrorCode {
	case 0, kerr.TopicAlreadyExists.Code:
		return true
	}
	message := kerr.ErrorForCode(answer.ErrorCode).Error()
	if answer.ErrorMessage != nil {
		message = *answer.ErrorMessage
	}
	// Clients keep retrying, so a cause is logged only when it changes.
	if last := h.notCreated.Swap(&message); last == nil || *last != message {
		h.Log.Error("failed to create an internal topic: its coordinator is not available", "topic", topic, "error", message)
	}
	return false
}
