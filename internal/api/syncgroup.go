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
		return wire.Reply(syncResponse(r.Version, resp, code))
	}
	if r.Version >= 5 && (r.ProtocolType == nil || r.Protocol == nil) { // both are required from v5 on
		return answer(nil, kerr.InconsistentGroupProtocol)
	}
	if !req.Allowed(acl.Read, acl.Group, r.Group) {
		return answer(nil, kerr.GroupAuthorizationFailed)
	}
	return later(h.Coordinator.SyncGroup(&r), answer)
}

// syncResponse is the group's response, or else one with the coordinator's code. A member is told to rejoin while the coordinator
// loads, because Java's consumer and Connect's worker take COORDINATOR_LOAD_IN_PROGRESS for fatal in this response.
func syncResponse(version int16, resp *kmsg.SyncGroupResponse, code *kerr.Error) *kmsg.SyncGroupResponse {
	if code != nil {
		resp = &kmsg.SyncGroupResponse{ErrorCode: code.Code, MemberAssignment: []byte{}}
	}
	if resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code {
		resp.ErrorCode = kerr.RebalanceInProgress.Code
	}
	resp.Version = version
	return resp
}
