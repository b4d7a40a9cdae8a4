package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/acl"
)

const (
	anyHost  = "*"
	wildcard = "*"
	literal  = kmsg.ACLResourcePatternTypeLiteral
	prefixed = kmsg.ACLResourcePatternTypePrefixed
)

// A Right is the ACLs of one principal that differ only in their operation.
type Right struct {
	client.ACLPattern
	Host       string
	Deny       bool
	Operations []kmsg.ACLOperation
}

// Rights groups the ACLs of one principal.
func Rights(acls []client.ACL) (all []Right) {
	for _, a := range manage.SortACLs(slices.Clone(acls)) {
		deny, last := a.Permission == kmsg.ACLPermissionTypeDeny, len(all)-1
		if last < 0 || all[last].ACLPattern != a.ACLPattern || all[last].Host != a.Host || all[last].Deny != deny {
			all = append(all, Right{ACLPattern: a.ACLPattern, Host: a.Host, Deny: deny})
		}
		all[len(all)-1].Operations = append(all[len(all)-1].Operations, a.Operation)
	}
	return all
}

func (r Right) acls(principal string) (all []client.ACL) {
	entry := client.ACLEntry{Principal: principal, Host: r.Host, Permission: kmsg.ACLPermissionTypeAllow}
	if r.Deny {
		entry.Permission = kmsg.ACLPermissionTypeDeny
	}
	for _, entry.Operation = range r.Operations {
		all = append(all, client.ACL{ACLPattern: r.ACLPattern, ACLEntry: entry})
	}
	return all
}

// Permission is "allow" or "deny".
func (r Right) Permission() string {
	if r.Deny {
		return "deny"
	}
	return "allow"
}

// OperationNames names the operations.
func (r Right) OperationNames() (names []string) {
	for _, o := range r.Operations {
		names = append(names, manage.OperationName(o))
	}
	return names
}

// String is a phrase such as "allow Read, Describe on topic shop.*".
func (r Right) String() string {
	name, _ := starred(r.ACLPattern)
	text := fmt.Sprintf("%s %s on %s", r.Permission(), strings.Join(r.OperationNames(), ", "), ResourceName(r.Type, name))
	if r.Host != anyHost {
		text += " from " + r.Host
	}
	return text
}

// ResourceName is a phrase such as "topic orders" or "the cluster".
func ResourceName(typ kmsg.ACLResourceType, name string) string {
	if typ == acl.Cluster {
		return "the cluster"
	}
	return manage.TypeName(typ) + " " + name
}

// patternOf reads a name that may end in *. A name that looks like a list or a regular expression is most likely a mistake.
func patternOf(typ kmsg.ACLResourceType, name string) (client.ACLPattern, error) {
	p := client.ACLPattern{Type: typ, Name: name, Pattern: literal}
	if prefix, isPrefix := strings.CutSuffix(name, wildcard); isPrefix && prefix != "" {
		p.Name, p.Pattern = prefix, prefixed
	}
	switch {
	case name == wildcard:
	case strings.Contains(p.Name, ",") && typ != acl.User:
		return p, fmt.Errorf("%q is one name; write several as a list, like [a, b]", name)
	case strings.Contains(p.Name, wildcard) || name == ".*":
		return p, fmt.Errorf(`%q would match nothing: * can only end a prefix, or stand alone as "*" for all`, name)
	}
	return p, nil
}

// starred is the inverse of patternOf, if ok is true.
func starred(p client.ACLPattern) (name string, ok bool) {
	if name = p.Name; p.Pattern == prefixed {
		name += wildcard
	}
	again, err := patternOf(p.Type, name)
	return name, err == nil && again == p
}

// A role is a key of a user that stands for some operations on each of its names.
type role struct {
	key        string
	typ        kmsg.ACLResourceType
	operations []kmsg.ACLOperation
}

var roles = []role{
	{"writes", acl.Topic, manage.ProducerOperations[acl.Topic]},
	{"reads", acl.Topic, manage.ConsumerOperations[acl.Topic]},
	{"groups", acl.Group, manage.ConsumerOperations[acl.Group]},
	{"transactional-ids", acl.TransactionalID, manage.ProducerOperations[acl.TransactionalID]},
}

// patterns reads the names of a field. With a kind of pattern, it takes them as they are.
func (r *reader) patterns(f field, typ kmsg.ACLResourceType, kind kmsg.ACLResourcePatternType) (all []client.ACLPattern) {
	if !f.isSet() {
		return nil
	}
	for _, item := range r.items(f) {
		name, ok := r.text(item)
		p, err := patternOf(typ, name)
		switch {
		case !ok:
		case name == "":
			r.problemf(item, "%s has an empty name", f.name)
		case kind != kmsg.ACLResourcePatternTypeUnknown:
			all = append(all, client.ACLPattern{Type: typ, Name: name, Pattern: kind})
		case err != nil:
			r.problemf(item, "%v", err)
		default:
			all = append(all, p)
		}
	}
	return all
}

// rights reads an item of allow or deny.
func (r *reader) rights(f field, principal string, deny bool) (all []Right) {
	members := r.object(f, "a right", rightKeys)
	grant := manage.Grant{Principal: principal, Host: anyHost}
	if host := members["host"]; host.isSet() {
		grant.Host, _ = r.text(host)
	}
	var kind kmsg.ACLResourcePatternType
	if pattern := members["pattern"]; pattern.isSet() {
		if kind.UnmarshalText([]byte(pattern.value.Value)) != nil || (kind != literal && kind != prefixed) {
			r.problemf(pattern, "pattern must be literal or prefixed")
		}
	} else if err := grant.Check(); err != nil {
		r.problemf(f, "%v", err)
	}
	if operations := members["operations"]; operations.isSet() {
		grant.Operations = strings.FieldsFunc(strings.Join(r.list(operations), ","), func(r rune) bool { return r == ',' })
	}
	var patterns []client.ACLPattern
	for _, typ := range []kmsg.ACLResourceType{acl.Topic, acl.Group, acl.TransactionalID, acl.DelegationToken, acl.User} {
		patterns = append(patterns, r.patterns(members[manage.TypeName(typ)], typ, kind)...)
	}
	if r.isOn(members["cluster"]) {
		patterns = append(patterns, client.ACLPattern{Type: acl.Cluster, Name: acl.ClusterName, Pattern: max(kind, literal)})
	}
	if len(grant.Operations) == 0 || len(patterns) == 0 {
		r.problemf(f, "a right needs operations, and a topic, a group, a transactional-id or cluster: true")
	}
	for _, p := range patterns {
		operations, err := grant.OperationsOn(p.Type)
		if kind != kmsg.ACLResourcePatternTypeUnknown {
			operations, err = anyOperations(grant.Operations)
		}
		if err != nil {
			r.problemf(members["operations"], "%v", err)
		}
		all = append(all, Right{p, grant.Host, deny, operations})
	}
	return all
}

// anyOperations also takes those that mean nothing for a resource, which Kafka stores all the same.
func anyOperations(words []string) (all []kmsg.ACLOperation, _ error) {
	for _, word := range words {
		o := manage.OperationOf(word)
		if o < kmsg.ACLOperationAll {
			return nil, fmt.Errorf("there is no operation %q", word)
		}
		all = append(all, o)
	}
	return all, nil
}

// isPlain reports whether a file can have a right without the key pattern.
func (r Right) isPlain() bool {
	grant := manage.Grant{Principal: "User:*", Host: r.Host, Operations: r.OperationNames()}
	_, meaningless := grant.OperationsOn(r.Type)
	_, fits := starred(r.ACLPattern)
	return fits && meaningless == nil && grant.Check() == nil && (r.Type != acl.Cluster || r.Pattern == literal)
}
