package mirror_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/testing/must"
)

// rules returns the permission, the operation and the resource's name of each ACL.
func (p *place) rules() (all []string) {
	for _, rule := range must.Get(client.Once(p.client).DescribeACLs(p.t.Context(), nil)) {
		all = append(all, rule.Permission.String()+" "+rule.Operation.String()+" "+rule.Name)
	}
	return mirror.Sorted(all)
}

// keeps I17
func TestANewDenyReachesTheCopiesWhileATopicIsOpen(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.createCopyOfT("letters", metadata.DeadLettersOfConfig)
		p.from.CreateTopic("u", 1)
		p.start()
		p.promoteOnly("t")
		deny := func(topic string, op kadm.ACLOperation) *kadm.ACLBuilder {
			return kadm.NewACLs().Deny("User:intern").DenyHosts("*").Topics(topic).Operations(op).
				ResourcePatternType(kadm.ACLPatternLiteral)
		}
		p.from.createACLs(deny("*", kadm.OpWrite))
		p.from.createACLs(deny("t", kadm.OpRead))
		settle()
		same(t, "the ACLs", p.to.rules(), []string{"DENY READ letters"})

		p.from.createACLs(deny("*", kadm.OpAll))
		p.from.CreateTopic("new", 1)
		settle()
		p.promoteOnly("u")
		settle()
		same(t, "the ACLs", p.to.rules(), []string{"DENY READ letters", "DENY READ new", "DENY READ u"})

		must.Get(p.from.admin.DeleteACLs(t.Context(), deny("*", kadm.OpAll)))
		settle()
		same(t, "the ACLs", p.to.rules(), []string{"DENY READ letters", "DENY READ u"})

		p.promote()
		contains(t, p.restore(), "may add them to the old one: the ACL of User:intern on topic letters")
	})
}

// keeps I17
func TestTheDenyOfATopicThatIsNotChosenReachesItsDeadLetters(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.createCopyOfT("letters", metadata.DeadLettersOfConfig)
		p.from.createACLs(kadm.NewACLs().Deny("User:intern").Topics("t").Operations(kadm.OpRead))
		p.options.Topics = []string{"letters"}
		p.start()
		same(t, "the ACLs", p.to.rules(), []string{"DENY READ letters"})
		same(t, "the originals", p.to.describe("letters").Originals, p.from.describe("letters").Originals)
	})
}
