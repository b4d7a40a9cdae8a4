package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire"
)

// Heartbeat, versions 0-4. Package group describes the behaviour.
func (h *Groups) handleHeartbeat(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.HeartbeatRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	if !mayUseGroup(req, r.Group) {
		return wire.Reply(errorResponse(&r, kerr.GroupAuthorizationFailed))
	}
	resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
	answer, code := h.Coordinator.Heartbeat(&r)
	resp.ErrorCode = answer
	if code != nil {
		resp.ErrorCode = code.Code
	}
	if code == kerr.CoordinatorLoadInProgress {
		// The member will be known once its group is loaded. Clients from before KIP-394 would rejoin on this code, so Quire reports
		// success, as Kafka does.
		resp.ErrorCode = 0
	}
	return wire.Reply(resp)
}
