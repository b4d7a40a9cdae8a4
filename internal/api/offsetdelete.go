package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// OffsetDelete, version 0. Package group describes the behaviour.
func (h *Groups) handleOffsetDelete(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.OffsetDeleteRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	if !req.Allowed(acl.Delete, acl.Group, r.Group) {
		return wire.Reply(errorResponse(&r, kerr.GroupAuthorizationFailed))
	}
	resp := r.ResponseKind().(*kmsg.OffsetDeleteResponse)
	if r.Group == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		return wire.Reply(resp)
	}
	var denied []kmsg.OffsetDeleteResponseTopic
	r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.OffsetDeleteRequestTopic) bool {
		if req.Allowed(acl.Read, acl.Topic, t.Topic) {
			return false
		}
		rt := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions,
				kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: codeTopicAuthorization})
		}
		denied = append(denied, rt)
		return true
	})
	answer, code := h.Coordinator.OffsetDelete(&r)
	if code != nil {
		resp.ErrorCode = code.Code
		return wire.Reply(resp)
	}
	answer.Version = r.Version
	if answer.ErrorCode == codeNone {
		answer.Topics = append(denied, answer.Topics...)
	}
	return wire.Reply(answer)
}
