package oauth

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/auth"
)

// The settings that Quire adds to Kafka's.
const (
	GroupsClaimKey = "sasl.oauthbearer.groups.claim.name"
	UserPrefixKey  = "sasl.oauthbearer.user.prefix"
)

// claims are the payload of a token, or a response of UserInfo.
type claims map[string]any

// text returns "" unless the claim is a string.
func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return strings.TrimFunc(text, func(r rune) bool { return r <= ' ' })
}

// find returns the value at a path such as realm_access.roles, or nil. The names in the path may have dots themselves, as URLs do.
func (c claims) find(path string) any {
	if value := c[path]; value != nil {
		return value
	}
	for i, r := range path {
		if r != '.' {
			continue
		}
		if inner, isObject := c[path[:i]].(map[string]any); isObject {
			if value := claims(inner).find(path[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}

// Naming says how claims become a principal.
type Naming struct {
	UserClaim   string
	UserPrefix  string
	GroupsClaim string // "": users have no groups

	localUsers string  // config.LocalUsersKey
	unsigned   bool    // anybody may take any name
	cluster    Cluster // nil until the node has its metadata
}

func (s *settings) naming() Naming {
	return Naming{
		UserClaim:  cmp.Or(s.get("sasl.oauthbearer.sub.claim.name"), "sub"),
		UserPrefix: s.get(UserPrefixKey), GroupsClaim: s.get(GroupsClaimKey), localUsers: s.get(config.LocalUsersKey),
	}
}

// A Cluster is what a node knows of the users beside the provider's accounts. Its answers can change at any time.
type Cluster interface {
	// IsLocalUser reports whether a name belongs to somebody else than an account whose login adds prefix.
	IsLocalUser(name, prefix string) bool
	// ReadsGroups reports whether any broker has a claim for groups.
	ReadsGroups() bool
}

// Admit returns an account's principal as the cluster takes it now, or an error if the name is a local user's. keeps I5, I6
func (n Naming) Admit(account auth.Principal) (auth.Principal, error) {
	if n.cluster == nil {
		return account, nil
	}
	if n.GroupsClaim == "" && n.cluster.ReadsGroups() {
		account.Groups = auth.UnknownGroups
	}
	if n.unsigned || !n.cluster.IsLocalUser(account.Name, n.UserPrefix) {
		return account, nil
	}
	for allowed := range strings.SplitSeq(n.localUsers, ";") {
		if allowed = strings.TrimSpace(allowed); allowed == config.Everybody || allowed == account.String() {
			return account, nil
		}
	}
	return account, fmt.Errorf("the account %.200q has the name of a local user: an administrator can give accounts a prefix with %s, "+
		"or list this user in %s", account.Name, UserPrefixKey, config.LocalUsersKey)
}

// user returns the principal without its groups.
func (n Naming) user(c claims) (auth.Principal, error) {
	name := c.text(n.UserClaim)
	if name == "" {
		return auth.Principal{}, fmt.Errorf("the token has no %s claim", n.UserClaim)
	}
	return auth.User(n.UserPrefix + name), nil
}

func (n Naming) hasGroups(c claims) bool { return n.GroupsClaim != "" && c.find(n.GroupsClaim) != nil }

// groups takes an absent claim for unknown groups, because a client can ask for a token without it. keeps I5
func (n Naming) groups(c claims) (auth.Groups, error) {
	if n.GroupsClaim == "" {
		return "", nil
	}
	var names []string
	switch value := c.find(n.GroupsClaim).(type) {
	case nil:
		if n.groupsAreElsewhere(c) {
			return "", fmt.Errorf("the user has more groups than the provider puts into the claim %s: "+
				"make it send only the groups that are assigned to this application", n.GroupsClaim)
		}
		return auth.UnknownGroups, nil
	case string:
		names = []string{value}
	case []any:
		for _, element := range value {
			name, isText := element.(string)
			if !isText {
				return "", n.notNames()
			}
			names = append(names, name)
		}
	default:
		return "", n.notNames()
	}
	return auth.NewGroups(names...)
}

// groupsAreElsewhere reports whether the claims only refer to the groups, as those of Entra do for a user with more than 200.
func (n Naming) groupsAreElsewhere(c claims) bool {
	return c.find("_claim_names."+n.GroupsClaim) != nil || (n.GroupsClaim == "groups" && c["hasgroups"] != nil)
}

func (n Naming) notNames() error {
	return fmt.Errorf("the claim %s is neither a name nor a list of names: check %s", n.GroupsClaim, GroupsClaimKey)
}
