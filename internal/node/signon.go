package node

import (
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/oauth"
)

// OpenSingleSignOn checks a node's console.oidc.* settings without contacting the provider. It returns nil if they name none.
func OpenSingleSignOn(properties map[string]string) (*oauth.OpenID, error) {
	_, cfg := inspectOnly(Options{Properties: properties})
	return cfg.singleSignOn()
}

// singleSignOn returns nil unless the settings name a provider.
func (c *configuration) singleSignOn() (*oauth.OpenID, error) {
	console := c.Console
	if console.Issuer == "" && console.ClientID == "" {
		return nil, nil
	}
	return oauth.NewOpenID(oauth.OpenIDOptions{
		Issuer: console.Issuer, ClientID: console.ClientID, ClientSecret: strings.TrimSpace(console.ClientSecret),
		Scopes: console.Scopes, AddScopes: strings.TrimSpace(console.ConfiguredScopes) == "", Truststore: console.Truststore,
		UserClaim: console.UserClaim, UserPrefix: console.UserPrefix, AllowedGroups: console.AllowedGroups,
	}, c.saslSettings(config.ConsoleListener, oauth.Name))
}

// namesGroupsClaim reports whether the node has a claim for groups, for all its logins or for one listener.
func (c *configuration) namesGroupsClaim() bool {
	for key, value := range c.static {
		if base, _ := config.Base(key); base == oauth.GroupsClaimKey && strings.TrimSpace(value) != "" {
			return true
		}
	}
	return false
}

// userOverlaps lists the logins of this node by which an account of an identity provider can become a local user.
func (h *services) userOverlaps(img *metadata.Image) (all []findings.Overlap) {
	check := func(login, prefixKey string, canBecome func(user string) bool) {
		users := slices.DeleteFunc(h.localUsers(img), func(user string) bool { return !canBecome(user) })
		if len(users) > 0 {
			all = append(all, findings.Overlap{Login: login, PrefixKey: prefixKey, Users: users})
		}
	}
	if s := h.singleSignOn; s != nil {
		check("single sign-on", "console.oidc.user.prefix", func(user string) bool {
			return s.Provider.Naming().CanYield(user) || s.HasSession(user)
		})
	}
	for _, l := range h.net.listeners {
		if l.login == nil {
			continue
		}
		for _, m := range l.login.Mechanisms {
			if server, ok := m.(*oauth.Server); ok && server.ChecksSignatures() {
				// An operator who keeps the console's accounts apart has forgotten that they can also log in here.
				forgotten := h.cfg.Console.UserPrefix != "" && server.Naming().UserPrefix == ""
				check("OAuth at the listener "+l.name, oauth.UserPrefixKey, func(user string) bool {
					return forgotten || server.Naming().CanYield(user)
				})
			}
		}
	}
	return all
}

// localUsers returns the users with a password, and the super users that are anonymous clients or certificates.
// Any other super user may be meant as an account of the provider.
func (h *services) localUsers(img *metadata.Image) (users []string) {
	for credential := range img.ScramCredentials() {
		users = append(users, credential.Name)
	}
	for _, l := range h.net.listeners {
		if plain, err := auth.PlainUsers(h.cfg.static[jaasKey(l, "PLAIN")]); err == nil { // it fails for a listener without PLAIN
			users = slices.AppendSeq(users, maps.Keys(plain))
		}
	}
	for text := range strings.SplitSeq(h.cfg.Security.SuperUsers, ";") {
		p, _ := auth.ParsePrincipal(strings.TrimSpace(text))
		if p == auth.Anonymous || (p.Type == auth.UserType && strings.Contains(p.Name, "=")) {
			users = append(users, p.Name)
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}
