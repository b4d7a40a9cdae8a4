package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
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
	kind, user, typed := strings.Cut(r.FormValue("principal"), ":")
	if !typed {
		kind, user = "User", kind
	}
	typeName, name, _ := strings.Cut(r.FormValue("resource"), ":")
	resource, badType := kmsg.ParseACLResourceType(typeName)
	if resource == acl.Cluster {
		name = acl.ClusterName
	}
	op, badOperation := kmsg.ParseACLOperation(r.FormValue("operation"))
	host, badHost := netip.ParseAddr(cmp.Or(r.FormValue("host"), "127.0.0.1"))
	refuse := func(parameter, expected string) {
		http.Error(w, fmt.Sprintf("invalid %s %q: expected %s", parameter, r.FormValue(parameter), expected), http.StatusBadRequest)
	}
	switch {
	case user == "":
		refuse("principal", "User:NAME")
	case badOperation != nil || op < acl.Read:
		refuse("operation", "Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens or DescribeTokens")
	case badType != nil || resource < acl.Topic || name == "":
		refuse("resource", "Topic:NAME, Group:NAME, TransactionalId:NAME, DelegationToken:ID, User:PRINCIPAL or Cluster")
	case badHost != nil:
		refuse("host", "an IP address")
	default:
		s := acl.Session{Authorizer: a.node.Authorizer, Principal: auth.Principal{Type: kind, Name: user}, Host: host.Unmap()}
		d := s.Decide(op, resource, name)
		if !d.Allowed && resource == acl.Topic && (op == acl.Create || op == acl.Delete) && s.Has(op, acl.Cluster, acl.ClusterName) {
			d = s.Decide(op, acl.Cluster, acl.ClusterName) // CreateTopics and DeleteTopics accept either
		}
		writeJSON(w, ACLReport{s.Principal.String(), host.String(), op.String(), resource.String(), name, d.Allowed, d.Reason()})
	}
}
