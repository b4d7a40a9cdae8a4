package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire"
)

// ConsumerGroupHeartbeat, versions 0-1. Package group describes the behaviour.
func (h *Groups) handleConsumerGroupHeartbeat(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ConsumerGroupHeartbeatRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	if !h.consumerProtocol() || !slices.Contains(h.protocols, "consumer") {
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		return wire.Reply(resp)
	}
	if !mayUseGroup(req, r.Group) {
		return wire.Reply(errorResponse(&r, kerr.GroupAuthorizationFailed))
	}
	if !mayDescribeAll(req, r.SubscribedTopicNames) {
		return wire.Reply(errorResponse(&r, kerr.TopicAuthorizationFailed))
	}
	client := groupClient(req)
	client.Session = req.Session()
	answer, code := h.Coordinator.ConsumerGroupHeartbeat(client, &r)
	if code != nil {
		resp.ErrorCode = code.Code
		return wire.Reply(resp)
	}
	answer.Version = r.Version
	return wire.Reply(answer)
}

// consumerProtocol reports whether the cluster has enabled the consumer group protocol (KIP-848).
func (h *Groups) consumerProtocol() bool { return h.Image().Feature("group.version") > 0 }
