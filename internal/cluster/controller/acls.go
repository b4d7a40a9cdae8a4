package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// A binding is an ACL without its id.
type binding struct {
	enums                 [4]int8
	name, principal, host string
}

func bindingOf(a *metadata.ACL) binding {
	return binding{[4]int8{a.ResourceType, a.PatternType, a.Operation, a.PermissionType}, a.ResourceName, a.Principal, a.Host}
}

func (b binding) existsIn(img *metadata.Image) bool {
	return slices.ContainsFunc(img.ACLsNamed(b.name, &b.principal), func(a *metadata.ACL) bool { return bindingOf(a) == b })
}

// writeACLs calls write, but refuses the request if no authorizer is configured.
func (c *Controller) writeACLs(ctx context.Context, decide func(draft) ([]kmeta.Record, error)) error {
	if c.refusal == nil && c.static("authorizer.class.name").Text == "" {
		return refuse(kerr.SecurityDisabled, "No Authorizer is configured.")
	}
	return c.write(ctx, decide)
}

// CreateACLs adds the valid ACLs that do not exist yet.
func (c *Controller) CreateACLs(ctx context.Context, r *kmsg.CreateACLsRequest) *kmsg.CreateACLsResponse {
	problems := make([]error, len(r.Creations))
	err := c.writeACLs(ctx, func(d draft) (recs []kmeta.Record, _ error) {
		added := map[binding]bool{}
		for i, in := range r.Creations {
			a := &metadata.ACL{
				ID:             kmeta.RandomUUID(),
				ResourceType:   int8(in.ResourceType),
				ResourceName:   strings.Clone(in.ResourceName),
				PatternType:    int8(in.ResourcePatternType),
				Principal:      strings.Clone(in.Principal),
				Host:           strings.Clone(in.Host),
				Operation:      int8(in.Operation),
				PermissionType: int8(in.PermissionType),
			}
			problems[i] = checkACL(d.img, a)
			if b := bindingOf(a); problems[i] == nil && !added[b] && !b.existsIn(d.img) {
				added[b] = true
				recs = append(recs, a)
			}
			if len(recs) > batchRecordsMax {
				return nil, refuse(kerr.PolicyViolation, "Unable to perform excessively large batch operation.")
			}
		}
		return recs, nil
	})
	resp := r.ResponseKind().(*kmsg.CreateACLsResponse)
	for _, problem := range problems {
		var result kmsg.CreateACLsResponseResult
		result.ErrorCode, result.ErrorMessage = codeAndMessage(cmp.Or(problem, err))
		resp.Results = append(resp.Results, result)
	}
	return resp
}

func checkACL(img *metadata.Image, a *metadata.ACL) error {
	problem := acl.Problem(a)
	if problem == "" && acl.IsNetwork(a.Host) && img.MetadataVersion() < metadata.CIDRLevel {
		version := metadata.MetadataVersionName(metadata.CIDRLevel)
		return refuse(kerr.UnsupportedVersion, "CIDR-based ACL host patterns require metadata version "+version+" or higher.")
	}
	if problem = cmp.Or(problem, acl.HostProblem(a.Host)); problem != "" {
		return refuse(kerr.InvalidRequest, problem)
	}
	return nil
}

// aclMatchesMax bounds a DeleteAcls response, which repeats an ACL for each filter that matches it.
const aclMatchesMax = 1 << 20

// DeleteACLs removes the ACLs that match any filter.
func (c *Controller) DeleteACLs(ctx context.Context, r *kmsg.DeleteACLsRequest) *kmsg.DeleteACLsResponse {
	resp := r.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(r.Filters))
	err := c.writeACLs(ctx, func(d draft) (recs []kmeta.Record, _ error) {
		removed, matches := map[kmeta.UUID]bool{}, 0
		for i := range r.Filters {
			filter, result := acl.Filter(r.Filters[i]), &resp.Results[i]
			if problem := filter.Problem(); problem != "" {
				result.ErrorCode, result.ErrorMessage = kerr.InvalidRequest.Code, &problem
				continue
			}
			for a := range filter.Candidates(d.img) {
				if !filter.Matches(a) {
					continue
				}
				if !removed[a.ID] {
					removed[a.ID] = true
					recs = append(recs, &kmeta.RemoveAccessControlEntryRecord{ID: a.ID})
				}
				matches++
				if len(recs) > batchRecordsMax || matches > aclMatchesMax {
					return nil, refuse(kerr.InvalidRequest,
						fmt.Sprintf("Cannot remove more than %d acls in a single delete operation.", batchRecordsMax))
				}
				result.MatchingACLs = append(result.MatchingACLs, matchingACL(a))
			}
		}
		return recs, nil
	})
	if err != nil {
		code, message := codeAndMessage(err)
		for i := range resp.Results {
			resp.Results[i] = kmsg.DeleteACLsResponseResult{ErrorCode: code, ErrorMessage: message}
		}
	}
	return resp
}

func matchingACL(a *metadata.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	return kmsg.DeleteACLsResponseResultMatchingACL{
		ResourceType:        acl.ResourceType(a.ResourceType),
		ResourceName:        a.ResourceName,
		ResourcePatternType: kmsg.ACLResourcePatternType(a.PatternType),
		Principal:           a.Principal,
		Host:                a.Host,
		Operation:           acl.Operation(a.Operation),
		PermissionType:      kmsg.ACLPermissionType(a.PermissionType),
	}
}
