package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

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
}

// explainACL answers /explain/acl?principal=P&operation=O&resource=TYPE:NAME[&host=IP].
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
	}
	s := acl.Session{Authorizer: a.node.Authorizer, Principal: auth.Principal{Type: kind, Name: user}, Host: host.Unmap()}
	d := s.Decide(op, resource, name)
	// CreateTopics and DeleteTopics also accept the permission on the cluster.
	clusterACLCounts := resource == acl.Topic && (op == acl.Create || op == acl.Delete)
	if !d.Allowed && clusterACLCounts && s.Has(op, acl.Cluster, acl.ClusterName) {
		d = s.Decide(op, acl.Cluster, acl.ClusterName)
	}
	return ACLReport{s.Principal.String(), host.String(), op.String(), resource.String(), name, d.Allowed, d.Reason()}, nil
}
