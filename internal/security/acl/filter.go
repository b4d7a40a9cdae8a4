package acl

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// A Filter selects ACLs for DescribeAcls and DeleteAcls. A nil string and ANY match everything.
type Filter kmsg.DeleteACLsRequestFilter

// Problem returns Kafka's message for a filter with an unknown element, or "".
func (f Filter) Problem() string {
	switch {
	case f.ResourceType < kmsg.ACLResourceTypeAny || f.ResourceType > User,
		f.ResourcePatternType < kmsg.ACLResourcePatternTypeAny || int8(f.ResourcePatternType) > prefixed:
		return "Unknown patternFilter."
	case f.Operation < kmsg.ACLOperationAny || f.Operation > TwoPhaseCommit,
		f.PermissionType < kmsg.ACLPermissionTypeAny || int8(f.PermissionType) > allow:
		return "Unknown entryFilter."
	}
	return ""
}

// Matches reports whether the filter selects a.
func (f Filter) Matches(a *metadata.ACL) bool {
	const anyValue = 1 // ANY, in all four enums
	enum := func(want, have int8) bool { return want == anyValue || want == have }
	text := func(want *string, have string) bool { return want == nil || *want == have }
	switch {
	case !enum(int8(f.ResourceType), a.ResourceType), !enum(int8(f.Operation), a.Operation), !enum(int8(f.PermissionType), a.PermissionType),
		!text(f.Principal, a.Principal), !text(f.Host, a.Host):
		return false
	case f.ResourcePatternType != kmsg.ACLResourcePatternTypeMatch:
		return enum(int8(f.ResourcePatternType), a.PatternType) && text(f.ResourceName, a.ResourceName)
	case a.PatternType == prefixed:
		return f.ResourceName == nil || strings.HasPrefix(*f.ResourceName, a.ResourceName)
	}
	return text(f.ResourceName, a.ResourceName) || a.ResourceName == wildcard
}

// Problem returns Kafka's message for an ACL that cannot be created, or "".
func Problem(a *metadata.ACL) string {
	switch resource, op := ResourceType(a.ResourceType), Operation(a.Operation); {
	case resource == Cluster && a.ResourceName != ClusterName:
		return "The only valid name for the CLUSTER resource is " + ClusterName
	case a.ResourceName == "":
		return "Invalid empty resource name"
	case resource < Topic || resource > User:
		return fmt.Sprint("Invalid resourceType ", resource)
	case a.PatternType != literal && a.PatternType != prefixed:
		return fmt.Sprint("Invalid patternType ", kmsg.ACLResourcePatternType(a.PatternType))
	case op < kmsg.ACLOperationAll || op > TwoPhaseCommit:
		return fmt.Sprint("Invalid operation ", op)
	case a.PermissionType != allow && a.PermissionType != deny:
		return fmt.Sprint("Invalid permissionType ", kmsg.ACLPermissionType(a.PermissionType))
	case max(len(a.ResourceName), len(a.Principal), len(a.Host)) > math.MaxInt16: // Kafka could not read the record
		return fmt.Sprintf("The resource name, principal and host can have at most %d bytes", math.MaxInt16)
	case !strings.Contains(a.Principal, ":"):
		return "Could not parse principal from `" + a.Principal + "` (no colon is present separating the principal type from the principal name)"
	}
	return ""
}

// Candidates yields the ACLs that the filter may match, by id. They are few if it names one resource.
func (f Filter) Candidates(img *metadata.Image) iter.Seq[*metadata.ACL] {
	if f.ResourceName == nil || f.ResourcePatternType == kmsg.ACLResourcePatternTypeMatch {
		return img.ACLs()
	}
	return slices.Values(img.ACLsNamed(*f.ResourceName, f.Principal))
}
