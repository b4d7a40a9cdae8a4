package acl

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth"
)

// A Session is who makes a request. The zero value is the node itself.
type Session struct {
	Authorizer *Authorizer
	Principal  auth.Principal
	Host       netip.Addr
	ClientID   string
}

// A Decision says whether an operation is allowed, and why.
type Decision struct {
	Allowed bool
	Rule    *metadata.ACL // nil if no ACL decided
	reason  string        // with a Rule, what follows its description
}

// Reason names the deciding ACL or setting.
func (d Decision) Reason() string {
	if r := d.Rule; r != nil {
		return fmt.Sprintf("ACL %v %q to %v from host %q on %v %v %q", kmsg.ACLPermissionType(r.PermissionType), r.Principal, Operation(r.Operation),
			r.Host, kmsg.ACLResourcePatternType(r.PatternType), ResourceType(r.ResourceType), r.ResourceName) + d.reason
	}
	return d.reason
}

// Ready reports whether decisions about this session are final, which they are not while the ACLs load.
func (s Session) Ready() bool {
	return s.Authorizer == nil || s.Authorizer.isLoaded() || s.Authorizer.isSuperUser(s.Principal)
}

// Decide decides one operation. keeps I5
func (s Session) Decide(op Operation, resource ResourceType, name string) Decision {
	d := s.decideByName(op, resource, name)
	if !d.Allowed || op != Read || resource != Topic || s.Authorizer == nil {
		return d
	}
	for _, o := range s.Authorizer.options.Image().Originals(name) {
		if !o.DeadLetters {
			continue
		}
		if original := s.decideByName(Read, Topic, o.Name); !original.Allowed {
			return Decision{reason: fmt.Sprintf("it has dead letters of topic %q, on which Read is denied: %s", o.Name, original.Reason())}
		}
	}
	return d
}

// decideByName decides by the ACLs of one resource. keeps I1, I2
func (s Session) decideByName(op Operation, resource ResourceType, name string) Decision {
	a := s.Authorizer
	switch {
	case a == nil:
		return Decision{Allowed: true, reason: "authorizer.class.name is not set, so every operation is allowed"}
	case a.isSuperUser(s.Principal):
		return Decision{Allowed: true, reason: "the principal is in super.users"}
	case !a.isLoaded():
		return Decision{reason: "the ACLs are not loaded yet, and the principal is not in super.users"}
	}
	var rule *metadata.ACL
	var covered bool
	a.withIndex(func(x *index) { rule, covered = x.find(s.Principal, s.Host, op, resource, name) })
	switch {
	case rule != nil && s.Principal.Groups == auth.UnknownGroups && parsePrincipal(rule.Principal).kind == auth.GroupType:
		return Decision{Rule: rule, reason: ", which applies because the login does not say in which groups the user is"}
	case rule != nil:
		return Decision{Allowed: rule.PermissionType == allow, Rule: rule}
	case covered:
		return Decision{reason: "none of the resource's ACLs allows this principal this operation from this host"}
	case a.options.AllowIfNoACLs:
		return Decision{Allowed: true, reason: "the resource has no ACL, and allow.everyone.if.no.acl.found is true"}
	}
	return Decision{reason: "the resource has no ACL, and allow.everyone.if.no.acl.found is false"}
}

// Allowed decides an operation that the client asked for. A denial is audited.
func (s Session) Allowed(op Operation, resource ResourceType, name string) bool {
	d := s.Decide(op, resource, name)
	if !d.Allowed && s.Authorizer.options.OnDeny != nil {
		s.Authorizer.options.OnDeny(Denial{s, op, resource, name, d})
	}
	return d.Allowed
}

// Has is Allowed without auditing, for filtering a list or trying one of several sufficient permissions.
func (s Session) Has(op Operation, resource ResourceType, name string) bool {
	return s.Decide(op, resource, name).Allowed
}

// HasAny reports whether the operation is allowed on some resource of a type.
func (s Session) HasAny(op Operation, resource ResourceType) bool {
	const other = "\x00" // ends a name that only prefixes and the wildcard match
	if s.Has(op, resource, other) {
		return true
	}
	var patterns []pattern
	s.Authorizer.withIndex(func(x *index) {
		for _, rules := range x.appendRulesOf(nil, s.Principal) {
			patterns = slices.AppendSeq(patterns, maps.Keys(rules))
		}
	})
	return slices.ContainsFunc(patterns, func(p pattern) bool {
		return p.resource == resource && (s.Has(op, resource, p.name) || (p.kind == prefixed && s.Has(op, resource, p.name+other)))
	})
}

// Operations returns the authorized-operations field of a topic, a group or the cluster.
func (s Session) Operations(resource ResourceType, name string) (bits int32) {
	for _, op := range reported[resource] {
		if s.Has(op, resource, name) {
			bits |= 1 << op
		}
	}
	return bits
}

// CheckConfigs authorizes DescribeConfigs or AlterConfigs on a config resource. It returns nil or the error to respond with.
func (s Session) CheckConfigs(op Operation, configResource int8, name string) *kerr.Error {
	resource, denied := Cluster, kerr.ClusterAuthorizationFailed
	switch configResource {
	case metadata.TopicResource:
		resource, denied = Topic, kerr.TopicAuthorizationFailed
	case metadata.GroupResource:
		resource, denied = Group, kerr.GroupAuthorizationFailed
	default:
		name = ClusterName
	}
	if s.Allowed(op, resource, name) {
		return nil
	}
	return denied
}

// Message is Kafka's text for an authorization error.
func Message(e *kerr.Error) string {
	switch e {
	case kerr.TopicAuthorizationFailed:
		return "Topic authorization failed."
	case kerr.GroupAuthorizationFailed:
		return "Group authorization failed."
	}
	return e.Description
}

type contextKey struct{}

// NewContext returns a context in which work is done for s.
func NewContext(ctx context.Context, s Session) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// FromContext returns the session of NewContext, or the node's own.
func FromContext(ctx context.Context) Session {
	s, _ := ctx.Value(contextKey{}).(Session)
	return s
}
