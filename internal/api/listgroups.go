package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// ListGroups, versions 0-5. Package group describes the behaviour.
func (h *Groups) handleListGroups(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ListGroupsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
	groups, err := h.Coordinator.ListGroups(&r)
	resp.Groups = groups
	if err != nil {
		resp.ErrorCode = err.Code
	}
	if !req.Has(acl.Describe, acl.Cluster, acl.ClusterName) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !req.Has(acl.Describe, acl.Group, g.Group)
		})
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	return wire.Reply(resp)
}
