package node

import (
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth"
)

// localUsers tells the logins of an identity provider which names belong to other users. It is an oauth.Cluster.
type localUsers struct {
	committed    func() *metadata.Image
	logins       config.LocalLogins
	plain        map[string]bool
	super        map[string]bool
	signOnPrefix string
	// nodesAreAccounts means that the nodes log in to each other by OAuth.
	nodesAreAccounts bool
}

func newLocalUsers(cfg *configuration, committed func() *metadata.Image) *localUsers {
	l := cfg.fileLayers()
	u := &localUsers{
		committed: committed, logins: l.LocalLogins(), signOnPrefix: l.SignOnPrefix(),
		nodesAreAccounts: l.NodesUseOAuthAt(l.InterBrokerListener()) || l.NodesUseOAuthAt(l.ControllerListener()),
		plain:            map[string]bool{}, super: map[string]bool{},
	}
	for key, jaas := range cfg.static {
		if !strings.HasSuffix(key, ".plain.sasl.jaas.config") {
			continue
		}
		if users, err := auth.PlainUsers(jaas); err == nil { // it fails only for an entry that gives no listener its users
			for name := range users {
				u.plain[name] = true
			}
		}
	}
	for text := range strings.SplitSeq(cfg.Security.SuperUsers, ";") {
		if p, ok := auth.ParsePrincipal(strings.TrimSpace(text)); ok && p.Type == auth.UserType {
			u.super[p.Name] = true
		}
	}
	return u
}

// certificateSubject matches the start of a distinguished name, as the principal of a certificate has it.
var certificateSubject = lazy.Regexp(`^(CN|OU|O|L|ST|C|DC|UID|STREET|\d+(\.\d+)+)=`)

// IsLocalUser takes a super user for an account only if it has the accounts' prefix, or if the node has no other kind of login.
func (u *localUsers) IsLocalUser(name, prefix string) bool {
	// A SCRAM credential under the nodes' own name must not lock them out, because nobody could then delete it.
	mayBeNode := u.nodesAreAccounts && u.super[name] && (prefix != "" || !u.logins.Any)
	hasCredential := !mayBeNode && u.committed().ScramMechanismCount(name) > 0
	switch {
	case name == auth.Anonymous.Name, u.plain[name], hasCredential:
		return true
	case prefix != "":
		return false
	case u.signOnPrefix != "" && strings.HasPrefix(name, u.signOnPrefix):
		return true
	}
	return (u.logins.Any && u.super[name]) || (u.logins.Certificates && certificateSubject().MatchString(name))
}

// ReadsGroups asks the brokers' registrations.
func (u *localUsers) ReadsGroups() bool {
	for b := range u.committed().Brokers() {
		if b.Has(private.GroupsClaimFeature) {
			return true
		}
	}
	return false
}
