package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/quire-log/quire/internal/security/auth"
)

// assumedLifetime is how long a refresh vouches for a user if its response has no expiry.
const assumedLifetime = 5 * time.Minute

// A Login is what an OpenID provider has last said of a user, with the tokens to ask it again.
type Login struct {
	Principal auth.Principal
	Expires   time.Time

	provider *provider
	tokens   oauth2.Token // without the ID token
	// fixed has the claims of the first ID token that a renewal may use again: the subject and the user's name.
	fixed      claims
	profile    []string // the profileClaims that the first ID token has
	groupsFrom claimSource
	askedInfo  bool // UserInfo has answered for this login
}

// profileClaims show whether the ID token of a refresh repeats what the provider knows of a user.
var profileClaims = []string{"name", "email", "preferred_username"}

// A claimSource is where a login has found its groups.
type claimSource int

const (
	nowhere claimSource = iota
	inIDToken
	inUserInfo
	inAccessToken
)

// HasRefreshToken reports whether Renew can make the login last beyond Expires.
func (l Login) HasRefreshToken() bool { return l.tokens.RefreshToken != "" }

// Renewable reports whether the provider can be asked about the user now. Without a refresh token, only UserInfo can tell news.
func (l Login) Renewable() bool {
	return l.HasRefreshToken() || (l.askedInfo && l.groupsFrom != inIDToken && l.tokens.Valid())
}

func (l *Login) keep(tokens *oauth2.Token) {
	refreshToken := cmp.Or(tokens.RefreshToken, l.tokens.RefreshToken)
	l.tokens = oauth2.Token{AccessToken: tokens.AccessToken, RefreshToken: refreshToken, Expiry: tokens.Expiry}
}

func extra(tokens *oauth2.Token, name string) string {
	text, _ := tokens.Extra(name).(string)
	return text
}

// newLogin checks the tokens for which a code was redeemed.
func (p *OpenID) newLogin(ctx context.Context, at *provider, tokens *oauth2.Token, nonce string) (Login, error) {
	idToken := extra(tokens, "id_token")
	if idToken == "" {
		return Login{}, errors.New("the identity provider's response has no id_token")
	}
	keys, err := at.keys(ctx)
	if err != nil {
		return Login{}, err
	}
	id, expires, err := p.readIDToken(keys, idToken)
	l := Login{Expires: expires, provider: at, fixed: claims{"sub": id["sub"], p.naming.UserClaim: id[p.naming.UserClaim]}}
	l.profile = slices.DeleteFunc(slices.Clone(profileClaims), func(name string) bool { return id[name] == nil })
	l.keep(tokens)
	if err == nil && id.text("nonce") != nonce {
		err = errors.New("the token's nonce is not that of this login")
	}
	if err == nil {
		err = p.identify(ctx, &l, keys, id)
	}
	if err == nil && p.naming.GroupsClaim != "" && l.groupsFrom == nowhere {
		l.Principal.Groups, err = p.groupsWithoutClaim(at, extra(tokens, "scope"))
	}
	if err != nil {
		return Login{Principal: auth.User(cmp.Or(l.Principal.Name, id.text(p.naming.UserClaim)))}, err
	}
	return l, nil
}

// groupsWithoutClaim returns no groups if the provider says that it has granted every scope, since most providers leave out an empty
// list. The browser carries the request for scopes, so a user can remove the scope that has the groups. keeps I5
func (p *OpenID) groupsWithoutClaim(at *provider, granted string) (auth.Groups, error) {
	if granted == "" || at.isGoogle() { // the latter renames its scopes
		return auth.UnknownGroups, nil
	}
	for _, scope := range p.scopes(at) {
		mayHaveGroups := scope != "openid" && scope != offlineScope && (at.Scopes == nil || slices.Contains(at.Scopes, scope))
		if mayHaveGroups && !slices.Contains(strings.Fields(granted), scope) {
			return "", fmt.Errorf("the user's groups are unknown, because the identity provider has not granted the scope %s: "+
				"allow it there, or leave it out of console.oidc.scopes", scope)
		}
	}
	return "", nil
}

// Renew asks the provider about a login again. After ErrRevoked the login has ended. After any other error, the result takes the
// place of the old login too, because the provider may have replaced the refresh token.
func (p *OpenID) Renew(ctx context.Context, old Login) (Login, error) {
	keys, err := old.provider.keys(ctx)
	if err != nil {
		return old, err
	}
	var idToken string
	expires := old.Expires
	if old.HasRefreshToken() {
		tokens, err := old.provider.refresh(ctx, p.flow(""), old.tokens.RefreshToken)
		if err != nil {
			return old, err
		}
		old.keep(tokens)
		idToken, expires = extra(tokens, "id_token"), cmp.Or(tokens.Expiry, time.Now().Add(assumedLifetime))
	}
	next, id := old, old.fixed
	next.Expires = expires
	if idToken != "" {
		id, next.Expires, err = p.readIDToken(keys, idToken)
	}
	// The ID token of a refresh need not repeat the user's claims. One that lacks the name says nothing about the groups either.
	repeatsProfile := idToken != "" && !slices.ContainsFunc(old.profile, func(name string) bool { return id[name] == nil })
	nameKey := p.naming.UserClaim
	dropsName := err == nil && nameKey != "sub" && id.text(nameKey) == "" && old.fixed.text(nameKey) != ""
	if dropsName {
		id[nameKey] = old.fixed[nameKey]
	}
	if err == nil {
		err = p.identify(ctx, &next, keys, id)
	}
	groupsUnknown := (idToken == "" || dropsName) && old.groupsFrom == inIDToken && next.groupsFrom == nowhere
	switch {
	case errors.Is(err, ErrProvider), errors.Is(err, ErrRevoked):
		return old, err
	case groupsUnknown:
		return old, fmt.Errorf("%w: neither a refresh nor UserInfo gives the claim %s", ErrProvider, p.naming.GroupsClaim)
	case err != nil:
		return old, fmt.Errorf("%w: %w", ErrRevoked, err)
	case id.text("sub") != old.fixed.text("sub") || next.Principal.Name != old.Principal.Name:
		return old, fmt.Errorf("%w: it now names another user", ErrRevoked)
	}
	if repeatsProfile && old.Principal.Groups == "" && next.groupsFrom == nowhere { // the user still has no groups
		next.Principal.Groups = ""
	}
	return next, nil
}

// readIDToken validates a token. It returns the claims, as far as they are known, and the expiry.
func (p *OpenID) readIDToken(keys *keySet, token string) (claims, time.Time, error) {
	validator := p.validator
	validator.keys = keys
	id, expires, err := validator.validate(token)
	if party := id.text("azp"); err == nil && party != "" && party != p.options.ClientID {
		err = fmt.Errorf("the token was issued to the client %.100q", party)
	}
	return id, expires, err
}

// identify gives a login its principal. It asks UserInfo for what the ID token lacks.
func (p *OpenID) identify(ctx context.Context, l *Login, keys *keySet, id claims) (err error) {
	n, at, subject := p.naming, l.provider, id.text("sub")
	lacksUser := id.text(n.UserClaim) == ""
	lacksGroups := n.GroupsClaim != "" && !n.hasGroups(id)
	var info claims
	if (lacksUser || lacksGroups) && at.UserInfo != "" {
		if info, err = at.userInfo(ctx, keys, l.tokens.AccessToken, subject); err != nil {
			return err
		}
		l.askedInfo = true
	}
	withGroups := id
	switch access := at.accessClaims(keys, l.tokens.AccessToken, subject); {
	case n.hasGroups(id):
		l.groupsFrom = inIDToken
	case n.hasGroups(info):
		l.groupsFrom, withGroups = inUserInfo, info
	case n.hasGroups(access): // by default, Keycloak has a user's roles only there
		l.groupsFrom, withGroups = inAccessToken, access
	default:
		l.groupsFrom = nowhere
	}
	withUser := id
	if lacksUser {
		withUser = info
	}
	if l.Principal, err = n.user(withUser); err != nil {
		return err
	}
	if n.UserClaim == "email" && (isUnverified(id) || isUnverified(info)) {
		return errors.New("the identity provider has not verified the email address")
	}
	if l.Principal.Groups, err = n.groups(withGroups); err != nil {
		return err
	}
	if l.Principal, err = n.Admit(l.Principal); err != nil {
		return err
	}
	return p.checkAllowedGroups(l.Principal)
}

// isUnverified also takes a string, which some providers send.
func isUnverified(c claims) bool { return fmt.Sprint(c["email_verified"]) == "false" }

func (p *OpenID) checkAllowedGroups(user auth.Principal) error {
	if len(p.options.AllowedGroups) == 0 {
		return nil
	}
	for group := range user.Groups.All() {
		if slices.Contains(p.options.AllowedGroups, group) {
			return nil
		}
	}
	return fmt.Errorf("the user %.200q is in no group of %s: ask an administrator", user.Name, allowedGroupsKey)
}
