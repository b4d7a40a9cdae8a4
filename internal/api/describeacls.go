package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
)

// DescribeAcls, versions 1-3: v2 is flexible, v3 has the User resource type.
func (h *Metadata) describeACLs(_ context.Context, r *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	resp := r.ResponseKind().(*kmsg.DescribeACLsResponse)
	if h.Authorizer == nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, new("No Authorizer is configured on the broker")
		return resp
	}
	filter := acl.Filter{
		ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.ResourcePatternType,
		Principal: r.Principal, Host: r.Host, Operation: r.Operation, PermissionType: r.PermissionType,
	}
	type pattern struct {
		resource, kind int8
		name           string
	}
	positions := map[pattern]int{}
	for a := range h.Image().ACLs() {
		if !filter.Matches(a) {
			continue
		}
		p := pattern{a.ResourceType, a.PatternType, a.ResourceName}
		if _, listed := positions[p]; !listed {
			positions[p] = len(resp.Resources)
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: acl.ResourceType(p.resource), ResourceName: p.name, ResourcePatternType: kmsg.ACLResourcePatternType(p.kind),
			})
		}
		resource := &resp.Resources[positions[p]]
		resource.ACLs = append(resource.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation),
			PermissionType: kmsg.ACLPermissionType(a.PermissionType),
		})
	}
	return resp
}
