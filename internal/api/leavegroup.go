package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// LeaveGroup, versions 0-5. Package group describes the behaviour.
func (h *Groups) handleLeaveGroup(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.LeaveGroupRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	if !req.Allowed(acl.Read, acl.Group, r.Group) {
		return wire.Reply(errorResponse(&r, kerr.GroupAuthorizationFailed))
	}
	resp, code := h.Coordinator.LeaveGroup(&r)
	if code != nil {
		resp = r.ResponseKind().(*kmsg.LeaveGroupResponse)
		resp.ErrorCode = code.Code
	}
	resp.Version = r.Version
	return wire.Reply(resp)
}
