package manage

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
)

// OperationNames are the protocol's, by number, as the command line has them.
var OperationNames = []string{"Unknown", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction", "DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"}

// OperationOf reads the name of an operation in any case. What there is not is unknown.
func OperationOf(word string) kmsg.ACLOperation {
	i := slices.IndexFunc(OperationNames, func(o string) bool {
		return strings.EqualFold(o, strings.ReplaceAll(strings.TrimSpace(word), "_", ""))
	})
	return kmsg.ACLOperation(max(i, 0))
}

// OperationName is an operation as OperationOf reads it.
func OperationName(o kmsg.ACLOperation) string {
	if o < 0 || int(o) >= len(OperationNames) {
		o = kmsg.ACLOperationUnknown
	}
	return OperationNames[o]
}

// TypeName is a resource type as its flag spells it.
func TypeName(typ kmsg.ACLResourceType) string {
	return strings.ReplaceAll(strings.ToLower(typ.String()), "_", "-")
}

// Supported are the operations of each type of resource. All is one of each.
var Supported = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs},
	kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs},
	kmsg.ACLResourceTypeCluster: {kmsg.ACLOperationCreate, kmsg.ACLOperationClusterAction, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
		kmsg.ACLOperationIdempotentWrite, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite, acl.TwoPhaseCommit},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// The operations of the two roles.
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

// PrincipalOf takes a name without a type for that of a user.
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

// MatchesNothing reports whether a name is a pattern or a list, which no topic can have.
func MatchesNothing(typ kmsg.ACLResourceType, name string, prefix bool) bool {
	return typ == acl.Topic && strings.ContainsAny(name, "*,") && (name != "*" || prefix)
}

// OperationsOn returns the operations of the grant on one type of resource. A role may have none there.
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
