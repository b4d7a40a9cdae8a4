package mirror_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
)

func withSecurePair(t *testing.T, test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1, asSuperUser...), newPlace(t, 1, asSuperUser...))
		p.from.CreateTopic("t", 1)
		test(t, p)
	})
}

// versionOf returns a text that changes with a user's password.
func (p *place) versionOf(user string) string {
	s, err := mirror.OpenTarget(p.t.Context(), p.cluster())
	must.Succeed(p.t, err)
	versions, _, err := s.Credentials(p.t.Context())
	must.Succeed(p.t, err)
	return versions[transfer.Credential{User: user, Mechanism: int8(kadm.ScramSha256)}]
}

// keeps I17
func TestAMirrorChangesAndRemovesOnlyWhatItHasGranted(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.to.grant("local", "t")
		p.to.grant("separate", "t")
		for _, user := range []string{"deleted", "rotated", "separate", "adopted", "ANONYMOUS"} { // the last is the mirror's login
			p.from.grant(user, "t")
		}
		p.start()
		p.to.grant("adopted", "t")
		adopted := p.to.versionOf("adopted")
		for _, user := range []string{"deleted", "separate", "ANONYMOUS"} {
			p.from.revoke(user, "t")
		}
		p.from.grant("rotated", "t")
		p.from.grant("adopted", "t")
		settle()
		same(t, "the rights", strings.Join(p.to.rights(), " "),
			"ANONYMOUS User:ANONYMOUS User:adopted User:local User:rotated User:separate adopted local rotated separate")
		same(t, "the passwords", []string{p.to.versionOf("rotated"), p.to.versionOf("adopted")},
			[]string{p.from.versionOf("rotated"), adopted})
		contains(t, p.targetStatus().Warnings, "remove them in the target too: user ANONYMOUS, user separate.")

		p.to.grant("deleted", "t")
		settle()
		contains(t, p.to.rights(), "User:deleted")
	})
}

// keeps I17
func TestAUserThatWasMadeSeparatelyIsCopiedOnceItIsDeletedInTheTarget(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.grant("ann", "t")
		p.to.grant("ann", "t")
		p.start()
		p.to.revoke("ann", "t")
		settle()
		same(t, "the password", p.to.versionOf("ann"), p.from.versionOf("ann"))
		p.from.revoke("ann", "t")
		settle()
		same(t, "the rights", p.to.rights(), []string(nil))
	})
}

// keeps I17
func TestNoRightIsRemovedWithoutACompleteAnswer(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.grant("ann", "t")
		p.start()
		for _, code := range []*kerr.Error{kerr.SecurityDisabled, kerr.ClusterAuthorizationFailed, kerr.RequestTimedOut} {
			p.from.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
				if req.Key() == kmsg.DescribeACLs.Int16() {
					return &kmsg.DescribeACLsResponse{ErrorCode: code.Code}, nil
				}
				return send()
			})
			time.Sleep(2 * mirror.GrantKeptFor)
			same(t, "the rights after "+code.Message, p.to.rights(), []string{"User:ann", "ann"})
		}
		p.from.setHook(nil)
		p.from.deleteTopic("t") // as in a cluster that was set up anew
		p.from.revoke("ann", "t")
		settle()
		same(t, "the rights while the source has none of the topics", p.to.rights(), []string{"User:ann", "ann"})
		p.from.CreateTopic("u", 1)
		settle()
		same(t, "the rights", p.to.rights(), []string(nil))
	})
}

// keeps I17
func TestTheRightsOfApplicationsThatHaveMovedStay(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		p.from.grant("moved", "t")
		p.from.grant("stayed", "u")
		p.start()
		p.promoteOnly("t")
		p.from.revoke("moved", "t")
		p.from.revoke("stayed", "u")
		settle()
		same(t, "the rights", p.to.rights(), []string{"User:moved", "moved"})
	})
}

// keeps I17
func TestAccessToACopyIsWithdrawnWhileAnotherTopicIsOpen(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.CreateTopic("u", 1)
		for _, user := range []string{"deleted", "rotated", "revoked"} {
			p.from.grant(user, "*")
		}
		p.from.grant("moved", "t")
		p.start()
		p.promoteOnly("t")
		moved := p.to.versionOf("moved")
		must.Get(p.from.admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "deleted", Mechanism: kadm.ScramSha256}}, nil))
		p.from.grant("rotated", "*")
		p.from.grant("moved", "t")
		p.from.revoke("revoked", "*")
		settle()
		same(t, "the rights", p.to.rights(), []string{"User:deleted", "User:moved", "User:rotated", "moved", "rotated"})
		same(t, "the passwords", []string{p.to.versionOf("rotated"), p.to.versionOf("moved")}, []string{p.from.versionOf("rotated"), moved})
	})
}

// keeps I17
func TestWithdrawnAccessReachesTheHomeCluster(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		for _, user := range []string{"early", "late", "rotated"} {
			p.from.grant(user, "t")
		}
		p.start()
		p.promote()
		p.from.grant("local", "t")
		p.to.revoke("early", "t")
		p.to.grant("rotated", "t")
		contains(t, p.restore(), "removes them from the old one: the ACL of User:early on topic t, user early.")
		p.to.revoke("late", "t")
		newPair(p.to, p.from).promote()
		same(t, "the rights", p.from.rights(), []string{"User:local", "User:rotated", "local", "rotated"})
		same(t, "the password", p.from.versionOf("rotated"), p.to.versionOf("rotated"))
	})
}

// keeps I17
func TestRightsThatAnOlderReleaseHasCopiedAreRemoved(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.grant("ann", "t")
		p.start()
		p.kill()
		p.changeState(func(t *mirror.Table) {
			for key := range t.Values {
				if strings.HasPrefix(key, mirror.GrantPrefix) {
					t.Set(key, nil)
				}
			}
		})
		p.start()
		p.from.revoke("ann", "t")
		settle()
		same(t, "the rights", p.to.rights(), []string(nil))
	})
}

// keeps I17
func TestACopyDoesNotExistWithoutItsDeny(t *testing.T) {
	withSecurePair(t, func(t *testing.T, p *pair) {
		p.from.createACLs(kadm.NewACLs().Deny("User:intern").Topics("t").Operations(kadm.OpRead))
		p.to.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			if req.Key() == kmsg.CreateACLs.Int16() {
				return nil, kerr.RequestTimedOut
			}
			return send()
		})
		p.start()
		same(t, "the topics", p.to.topics(), []string{"__quire_mirror"})
		p.to.setHook(nil)
		settle()
		same(t, "the topics and the rights", []any{p.to.topics(), p.to.rights()},
			[]any{[]string{"__quire_mirror", "t"}, []string{"User:intern"}})
	})
}
