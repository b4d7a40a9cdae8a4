package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// SyncGroup, versions 0-5. Package group describes the behaviour.
func (h *Groups) handleSyncGroup(_ context.Context, req *wire.Request) wire.Response {
	req.Keep()
	var r kmsg.SyncGroupRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	answer := func(resp *kmsg.SyncGroupResponse, code *kerr.Error) wire.Response {
		if code != nil {
			resp = r.ResponseKind().(*kmsg.SyncGroupResponse)
			resp.ErrorCode, resp.MemberAssignment = code.Code, []byte{}
		}
		resp.Version = r.Version
		return wire.Reply(resp)
	}
	if r.Version >= 5 && (r.ProtocolType == nil || r.Protocol == nil) { // both are required from v5 on
		return answer(nil, kerr.InconsistentGroupProtocol)
	}
	if !req.Allowed(acl.Read, acl.Group, r.Group) {
		return answer(nil, kerr.GroupAuthorizationFailed)
	}
	return later(h.Coordinator.SyncGroup(&r), answer)
}
