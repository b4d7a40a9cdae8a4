package client

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An ACLPattern says which resources a rule is for.
type ACLPattern struct {
	Type    kmsg.ACLResourceType
	Name    string
	Pattern kmsg.ACLResourcePatternType
}

// CoversTopic reports whether the rules of the pattern apply to a topic.
func (p ACLPattern) CoversTopic(topic string) bool {
	if p.Type != kmsg.ACLResourceTypeTopic {
		return false
	}
	if p.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return strings.HasPrefix(topic, p.Name)
	}
	return p.Name == topic || p.Name == "*"
}

// ClusterPattern is the cluster as a resource.
var ClusterPattern = ACLPattern{kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLResourcePatternTypeLiteral}

// An ACLEntry says whom a rule allows or denies which operation.
type ACLEntry struct {
	Principal, Host string
	Operation       kmsg.ACLOperation
	Permission      kmsg.ACLPermissionType
}

// An ACL is one rule.
type ACL struct {
	ACLPattern
	ACLEntry
}

// CreateACLs adds rules, and returns the first refusal.
func (r Requests) CreateACLs(ctx context.Context, all []ACL) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, one := range all {
		creation := kmsg.NewCreateACLsRequestCreation()
		creation.ResourceType, creation.ResourceName, creation.ResourcePatternType = one.Type, one.Name, one.Pattern
		creation.Principal, creation.Host = one.Principal, one.Host
		creation.Operation, creation.PermissionType = one.Operation, one.Permission
		req.Creations = append(req.Creations, creation)
	}
	resp, err := Call[*kmsg.CreateACLsResponse](ctx, r, "createAcls", req)
	if err != nil {
		return err
	}
	for _, one := range resp.Results {
		if err := BrokerError(one.ErrorCode, one.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

// DescribeACLs returns the rules of some resources, or of all if patterns is nil. A rule that several patterns match is repeated.
func (r Requests) DescribeACLs(ctx context.Context, patterns []ACLPattern) ([]ACL, error) {
	if patterns == nil {
		patterns = []ACLPattern{{Type: kmsg.ACLResourceTypeAny, Pattern: kmsg.ACLResourcePatternTypeAny}}
	}
	var all []ACL
	for _, p := range patterns {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType = p.Type, p.Pattern
		if p.Type != kmsg.ACLResourceTypeAny {
			req.ResourceName = &p.Name
		}
		req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		resp, err := Call[*kmsg.DescribeACLsResponse](ctx, r, "describeAcls", req)
		if err != nil {
			return nil, err
		}
		if err := BrokerError(resp.ErrorCode, resp.ErrorMessage); err != nil {
			return nil, err
		}
		for _, one := range resp.Resources {
			pattern := ACLPattern{one.ResourceType, one.ResourceName, one.ResourcePatternType}
			for _, e := range one.ACLs {
				all = append(all, ACL{pattern, ACLEntry{e.Principal, e.Host, e.Operation, e.PermissionType}})
			}
		}
	}
	return all, nil
}

// DeleteACLs removes some rules of a resource, or all of them if entries is nil.
func (r Requests) DeleteACLs(ctx context.Context, p ACLPattern, entries []ACLEntry) error {
	all := kmsg.NewDeleteACLsRequestFilter()
	all.ResourceType, all.ResourceName, all.ResourcePatternType = p.Type, &p.Name, p.Pattern
	all.Operation, all.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, e := range entries {
		one := all
		one.Principal, one.Host = &e.Principal, &e.Host
		one.Operation, one.PermissionType = e.Operation, e.Permission
		req.Filters = append(req.Filters, one)
	}
	if entries == nil {
		req.Filters = append(req.Filters, all)
	}
	resp, err := Call[*kmsg.DeleteACLsResponse](ctx, r, "deleteAcls", req)
	if err != nil {
		return err
	}
	for _, one := range resp.Results {
		if err := BrokerError(one.ErrorCode, one.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}
