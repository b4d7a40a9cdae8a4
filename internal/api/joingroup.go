package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/wire"
)

// JoinGroup, versions 0-9. Package group describes the behaviour.
func (h *Groups) handleJoinGroup(_ context.Context, req *wire.Request) wire.Response {
	req.Keep() // the coordinator may hold the request after its connection has closed
	var r kmsg.JoinGroupRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	if !mayUseGroup(req, r.Group) {
		return wire.Reply(errorResponse(&r, kerr.GroupAuthorizationFailed))
	}
	client := groupClient(req)
	return later(h.Coordinator.JoinGroup(client, &r), func(resp *kmsg.JoinGroupResponse, code *kerr.Error) wire.Response {
		if code != nil {
			resp = r.ResponseKind().(*kmsg.JoinGroupResponse)
			resp.ErrorCode = code.Code
			resp.Generation = -1
			resp.MemberID = r.MemberID
		}
		resp.Version = r.Version
		return wire.Reply(resp)
	})
}

// later responds once the coordinator has answered, without keeping the connection's goroutine stack meanwhile.
func later[T any](p coordinator.Pending[T], respond func(T, *kerr.Error) wire.Response) wire.Response {
	return wire.Later(p.Done(), func(done bool) wire.Response { return respond(p.Result(done)) })
}
