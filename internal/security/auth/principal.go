package auth

import "strings"

// A Principal is the identity of a client, as ACLs and quotas name it.
type Principal struct {
	Type, Name string
	// TokenAuthenticated means that the client logged in with a delegation token of this principal.
	TokenAuthenticated bool
	// Groups are those that an identity provider has signed for this login.
	Groups Groups `json:",omitempty"`
}

// UserType is the type of every principal that a login gives.
const UserType = "User"

// Anonymous is the principal of a client that has not authenticated.
var Anonymous = User("ANONYMOUS")

// User returns the principal User:name.
func User(name string) Principal { return Principal{Type: UserType, Name: name} }

// ParsePrincipal reads Type:name.
func ParsePrincipal(text string) (p Principal, ok bool) {
	p.Type, p.Name, ok = strings.Cut(text, ":")
	return p, ok
}

func (p Principal) String() string { return p.Type + ":" + p.Name }

// MayManageTokens reports whether p may use the delegation token APIs: it has authenticated, and not with a token.
func (p Principal) MayManageTokens() bool {
	return p.Name != "" && p.String() != Anonymous.String() && !p.TokenAuthenticated
}
