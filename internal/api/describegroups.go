package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeGroups, versions 0-6. Package group describes the behaviour.
func (h *Groups) handleDescribeGroups(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeGroupsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
	var size responseSize
	for _, name := range r.Groups {
		g, code := kmsg.DescribeGroupsResponseGroup{}, kerr.GroupAuthorizationFailed
		if req.Allowed(acl.Describe, acl.Group, name) {
			g, code = h.Coordinator.DescribeGroup(name, r.Version)
		}
		if code != nil {
			g = kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = name, code.Code
		}
		if r.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = req.Session().Operations(acl.Group, name)
		}
		if err := size.add(req, &g); err != nil {
			return wire.Close(err)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return wire.Reply(resp)
}
