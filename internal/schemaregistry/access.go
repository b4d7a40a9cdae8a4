package schemaregistry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/security/acl"
)

// A permission is granted by either of two operations: one on the topic that a subject is named after, or one on the registry's topic.
// So the ACLs that let an application produce to a topic also let it register the schemas of that topic.
type permission struct {
	what       string
	onSubject  acl.Operation // zero if only onRegistry grants it
	onRegistry acl.Operation
}

var (
	readSubject     = permission{"read", acl.Describe, acl.Read}
	registerSchemas = permission{"register schemas under", acl.Write, acl.Write}
	deleteSchemas   = permission{"delete from", acl.Delete, acl.Write}
	configure       = permission{"change the config of", acl.AlterConfigs, acl.Write}
	// changeMode concerns all subjects of a context, because an import chooses ids.
	changeMode = permission{what: "change the mode of", onRegistry: acl.Write}
	readAll    = permission{what: "read", onRegistry: acl.Read}
)

// TopicOf returns the topic whose ACLs apply to a subject: "orders" for "orders-value", in any context. For a subject that is not
// named after a topic's keys or values, it is the subject's own name.
func TopicOf(name string) string {
	_, subject := splitName(name)
	if topic, ok := strings.CutSuffix(subject, "-value"); ok {
		return topic
	}
	return strings.TrimSuffix(subject, "-key")
}

func (p permission) appliesTo(name string) bool { return p.onSubject != 0 && TopicOf(name) != "" }

// heldBy lets a Deny on the subject's topic win, as it does for that topic's records. An ACL for all topics covers the registry's too.
func (p permission) heldBy(s acl.Session, name string) bool {
	if p.appliesTo(name) {
		if d := s.Decide(p.onSubject, acl.Topic, TopicOf(name)); d.Allowed || d.Rule != nil {
			return d.Allowed
		}
	}
	return s.Has(p.onRegistry, acl.Topic, Topic)
}

// MayRead reports whether the ACLs let a session read a subject. It is not audited.
func MayRead(s acl.Session, subject string) bool { return readSubject.heldBy(s, subject) }

// MayChange lists how the ACLs let a session change a subject, each by its operation on a topic. It is not audited.
func MayChange(s acl.Session, subject string) (operations []string) {
	for name, p := range map[string]permission{"Write": registerSchemas, "Delete": deleteSchemas, "AlterConfigs": configure} {
		if p.heldBy(s, subject) {
			operations = append(operations, name)
		}
	}
	slices.Sort(operations)
	return operations
}

// may is for filtering lists, and is not audited. keeps I8
func (c *call) may(p permission, name string) bool { return p.heldBy(c.session, name) }

// require refuses a caller without a permission on a subject or a context. keeps I8
func (c *call) require(p permission, name string) error {
	if c.may(p, name) {
		return nil
	}
	operation, topic := p.onRegistry, Topic
	needed := fmt.Sprintf("%v on the topic %q", operation, topic)
	if p.appliesTo(name) {
		operation, topic = p.onSubject, TopicOf(name)
		needed = fmt.Sprintf("%v on the topic %q, or %s", operation, topic, needed)
		if c.session.Decide(operation, acl.Topic, topic).Rule != nil {
			needed = fmt.Sprintf("%v on the topic %q, which an ACL denies", operation, topic)
		}
	}
	if c.session.Allowed(operation, acl.Topic, topic) { // for the audit log
		return nil
	}
	return errorf(codeForbidden, "%s may not %s %s: that needs %s", c.session.Principal, p.what, describeName(name), needed)
}

// requireReferences refuses a caller that may not read all schemas that a version refers to, directly or not. keeps I8
func (c *call) requireReferences(v *version) error {
	references, err := c.state.readReferences(contextOf(v.subject), &v.content)
	if err != nil {
		return invalidSchema(err)
	}
	for _, subject := range references.subjects {
		if err := c.require(readSubject, subject); err != nil {
			return err
		}
	}
	return nil
}

func describeName(name string) string {
	switch {
	case name == "":
		return "the registry"
	case isContext(name):
		return fmt.Sprintf("context '%s'", contextOf(name))
	}
	return fmt.Sprintf("subject '%s'", name)
}
