package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// An ACLReport is the response of /explain/acl.
type ACLReport struct {
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    string `json:"operation"`
	ResourceType string `json:"resourceType"`
	Resource     string `json:"resource"`
	Allowed      bool   `json:"allowed"`
	Reason       string `json:"reason"`
	// OnlyOutsideGroups means that the principal may read the topic but no consumer group, so a consumer that subscribes is denied.
	OnlyOutsideGroups bool `json:"onlyOutsideGroups,omitempty"`
	// Groups are those whose ACLs were considered.
	Groups []string `json:"groups,omitempty"`
	// Warning says why ACLs for the principal would miss those whom they are meant for.
	Warning string `json:"warning,omitempty"`
}

// explainACL answers /explain/acl?principal=P&operation=O&resource=TYPE:NAME[&host=IP][&group=NAME]....
func (a *Server) explainACL(w http.ResponseWriter, r *http.Request) {
	if report, err := a.ExplainACL(r.URL.Query()); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	} else {
		writeJSON(w, report)
	}
}

// ExplainACL returns the result of /explain/acl. It fails only for a bad query.
func (a *Server) ExplainACL(query url.Values) (ACLReport, error) {
	kind, user, typed := strings.Cut(query.Get("principal"), ":")
	if !typed {
		kind, user = "User", kind
	}
	typeName, name, _ := strings.Cut(query.Get("resource"), ":")
	resource, badType := kmsg.ParseACLResourceType(typeName)
	if resource == acl.Cluster {
		name = acl.ClusterName
	}
	op, badOperation := kmsg.ParseACLOperation(query.Get("operation"))
	host, badHost := netip.ParseAddr(cmp.Or(query.Get("host"), "127.0.0.1"))
	groupNames := query["group"]
	if kind == auth.GroupType {
		groupNames = append(slices.Clone(groupNames), user)
	}
	groups, badGroups := auth.NewGroups(groupNames...)
	refuse := func(parameter, expected string) error {
		return fmt.Errorf("invalid %s %q: expected %s", parameter, query.Get(parameter), expected)
	}
	switch {
	case user == "":
		return ACLReport{}, refuse("principal", "User:NAME")
	case badOperation != nil || op < acl.Read:
		return ACLReport{}, refuse("operation", "Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, "+
			"AlterConfigs, IdempotentWrite, CreateTokens or DescribeTokens")
	case badType != nil || resource < acl.Topic || name == "":
		return ACLReport{}, refuse("resource",
			"Topic:NAME, Group:NAME, TransactionalId:NAME, DelegationToken:ID, User:PRINCIPAL or Cluster")
	case badHost != nil:
		return ACLReport{}, refuse("host", "an IP address")
	case badGroups != nil:
		return ACLReport{}, fmt.Errorf("invalid group: %w", badGroups)
	}
	s := acl.Session{Authorizer: a.node.Authorizer, Principal: auth.Principal{Type: kind, Name: user, Groups: groups}, Host: host.Unmap()}
	d := s.Decide(op, resource, name)
	// CreateTopics and DeleteTopics also accept the permission on the cluster.
	clusterACLCounts := resource == acl.Topic && (op == acl.Create || op == acl.Delete)
	if !d.Allowed && clusterACLCounts && s.Has(op, acl.Cluster, acl.ClusterName) {
		d = s.Decide(op, acl.Cluster, acl.ClusterName)
	}
	return ACLReport{
		Principal: s.Principal.String(), Host: host.String(), Operation: op.String(), ResourceType: resource.String(), Resource: name,
		Allowed: d.Allowed, Reason: d.Reason(), Groups: groups.Names(), Warning: findings.ACLWarning(a.node.Image(), s.Principal.String()),
		OnlyOutsideGroups: d.Allowed && op == acl.Read && resource == acl.Topic && !s.HasAny(acl.Read, acl.Group),
	}, nil
}
