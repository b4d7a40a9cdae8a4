package routeacl

import (
	"fmt"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// A Permission is what a caller needs for a route.
type Permission struct {
	// Operations are all needed on the cluster, or on the topic or group that the request names. They are checked in order.
	Resource   acl.ResourceType
	Operations []acl.Operation
	// Unnamed, if not nil, applies instead to a request that names no topic or group.
	Unnamed *Permission
	// ByHandler says what the handler checks besides, itself or by sending Kafka's requests as the caller.
	ByHandler string
}

func on(resource acl.ResourceType, operations ...acl.Operation) Permission {
	return Permission{Resource: resource, Operations: operations}
}

func byHandler(text string) Permission { return Permission{ByHandler: text} }

func (p Permission) andByHandler(text string) Permission {
	p.ByHandler = text
	return p
}

func (p Permission) orUnnamed(other Permission) Permission {
	p.Unnamed = &other
	return p
}

// A Subject is the topic and the group that a request names.
type Subject struct{ Topic, Group string }

// A Denial is the first operation of a Permission that the caller lacks.
type Denial struct {
	Principal auth.Principal
	Operation acl.Operation
	Resource  acl.ResourceType
	Name      string
}

func (d *Denial) String() string {
	return fmt.Sprintf("%q needs %v on %v %q", d.Principal, d.Operation, d.Resource, d.Name)
}

// Check returns nil if the session has the permission. A denial is audited.
func (p Permission) Check(s acl.Session, subject Subject) *Denial {
	name := acl.ClusterName
	switch p.Resource {
	case acl.Topic:
		name = subject.Topic
	case acl.Group:
		name = subject.Group
	}
	if name == "" && p.Unnamed != nil {
		return p.Unnamed.Check(s, subject)
	}
	for _, op := range p.Operations {
		if !s.Allowed(op, p.Resource, name) {
			return &Denial{Principal: s.Principal, Operation: op, Resource: p.Resource, Name: name}
		}
	}
	return nil
}
