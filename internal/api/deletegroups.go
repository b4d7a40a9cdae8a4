package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// DeleteGroups, versions 0-3. v3 has an error message, which Kafka fills in only for its topology description plug-in.
// Package group describes the behaviour.
func (h *Groups) handleDeleteGroups(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.DeleteGroupsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DeleteGroupsResponse)
	seen := map[string]bool{}
	for _, name := range r.Groups {
		if seen[name] {
			continue
		}
		seen[name] = true
		if !req.Allowed(acl.Delete, acl.Group, name) {
			resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: codeGroupAuthorization})
			continue
		}
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: h.Shares.DeleteGroup(ctx, name)})
	}
	return wire.Reply(resp)
}
