package manage

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/acl"
)

// OperationNames are the names of the ACL operations on the command line, indexed by their numbers in Kafka's protocol.
var OperationNames = []string{
	"Unknown", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction", "DescribeConfigs",
	"AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit",
}

// OperationOf parses the name of an operation, ignoring case and underscores. It returns ACLOperationUnknown for any other word.
func OperationOf(word string) kmsg.ACLOperation {
	i := slices.IndexFunc(OperationNames, func(o string) bool {
		return strings.EqualFold(o, strings.ReplaceAll(strings.TrimSpace(word), "_", ""))
	})
	return kmsg.ACLOperation(max(i, 0))
}

// OperationName is the inverse of OperationOf.
func OperationName(o kmsg.ACLOperation) string {
	if o < 0 || int(o) >= len(OperationNames) {
		o = kmsg.ACLOperationUnknown
	}
	return OperationNames[o]
}

// TypeName returns a resource type as its command-line flag spells it, such as "transactional-id".
func TypeName(typ kmsg.ACLResourceType) string {
	return strings.ReplaceAll(strings.ToLower(typ.String()), "_", "-")
}

// Supported lists the operations of each resource type. The operation All is valid for every type, and is not listed.
var Supported = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationClusterAction, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
		kmsg.ACLOperationIdempotentWrite, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite, acl.TwoPhaseCommit},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// The operations that a producer and a consumer need, by resource type.
var (
	ProducerOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic:           {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationCreate},
		kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
	}
	ConsumerOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
		kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationDescribe},
		kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead},
	}
)

// PrincipalOf returns a principal of the form TYPE:NAME. A name without a type gets the type User.
func PrincipalOf(user string) string {
	if strings.Contains(user, ":") {
		return user
	}
	return "User:" + user
}

// NoAuthorizer explains the error SECURITY_DISABLED.
const NoAuthorizer = "this cluster has no authorizer, so it allows everything: set authorizer.class.name, as quire init --secure does"

// A Grant is what one principal is allowed or denied, by role or by operation.
type Grant struct {
	Principal, Host    string
	Producer, Consumer bool
	Operations         []string
}

// Check refuses a principal or a host that no client would match.
func (g Grant) Check() error {
	_, badHost := netip.ParseAddr(g.Host)
	switch kind, name, _ := strings.Cut(g.Principal, ":"); {
	case kind == "" || name == "":
		return fmt.Errorf("%q is not a principal: write NAME or TYPE:NAME", g.Principal)
	case kind != "User" && strings.EqualFold(kind, "User"):
		return fmt.Errorf("%s would match nobody; did you mean User:%s?", g.Principal, name)
	case acl.IsNetwork(g.Host) && acl.HostProblem(g.Host) != "":
		return fmt.Errorf("the host %q is not a network: write one like 10.0.0.0/8 or 2001:db8::/32", g.Host)
	case g.Host != "*" && badHost != nil && !acl.IsNetwork(g.Host):
		return fmt.Errorf("the host %q is not an IP address: give one, a network like 10.0.0.0/8, or * for all", g.Host)
	}
	return nil
}

// MatchesNothing reports whether an ACL's topic name looks like a wildcard pattern or a list. Such an ACL would match no topic.
func MatchesNothing(typ kmsg.ACLResourceType, name string, prefix bool) bool {
	return typ == acl.Topic && strings.ContainsAny(name, "*,") && (name != "*" || prefix)
}

// OperationsOn returns the grant's operations on one resource type. The result may be empty if the grant has only a role.
func (g Grant) OperationsOn(typ kmsg.ACLResourceType) (operations []kmsg.ACLOperation, err error) {
	if g.Producer {
		operations = append(operations, ProducerOperations[typ]...)
	}
	if g.Consumer {
		operations = append(operations, ConsumerOperations[typ]...)
	}
	valid := append(slices.Clone(Supported[typ]), kmsg.ACLOperationAll)
	for _, word := range g.Operations {
		o := OperationOf(strings.ReplaceAll(word, "-", ""))
		if !slices.Contains(valid, o) {
			var names []string
			for _, o := range valid {
				names = append(names, OperationName(o))
			}
			return nil, fmt.Errorf("a %s has no operation %q; it has %s", TypeName(typ), word, strings.Join(names, ", "))
		}
		operations = append(operations, o)
	}
	return operations, nil
}

// ComparePatterns orders resources by type and name.
func ComparePatterns(a, b client.ACLPattern) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
}

// SortACLs sorts ACLs in place, by principal and resource, and drops the repeated ones.
func SortACLs(all []client.ACL) []client.ACL {
	slices.SortFunc(all, func(a, b client.ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), ComparePatterns(a.ACLPattern, b.ACLPattern),
			cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Operation, b.Operation))
	})
	return slices.Compact(all)
}
