package oauth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"github.com/quire-log/quire/internal/config"
)

const (
	issuerKey        = "console.oidc.issuer.url"
	allowedGroupsKey = "console.oidc.allowed.groups"
)

// OpenIDOptions are the console.oidc.* settings.
type OpenIDOptions struct {
	Issuer, ClientID, ClientSecret string
	Scopes                         []string
	// AddScopes means that Scopes is the default. With a groups claim, the scopes for groups and refresh tokens are then added.
	AddScopes             bool
	UserClaim, UserPrefix string
	AllowedGroups         []string
	Truststore            string // a PEM file, or ""
}

// An OpenID logs people in by OpenID Connect's authorization code flow with PKCE. Logins are rare, so each one reads the provider's
// endpoints and keys anew, and nothing is cached.
type OpenID struct {
	options   OpenIDOptions
	naming    Naming
	discovery *endpoint
	validator Server // without keys
}

// NewOpenID checks the settings without contacting the provider. properties are the node's sasl.* settings.
func NewOpenID(o OpenIDOptions, properties map[string]string) (*OpenID, error) {
	if o.ClientID == "" {
		return nil, errors.New(issuerKey + " needs console.oidc.client.id")
	}
	if _, err := parseProviderURL(o.Issuer); err != nil {
		return nil, fmt.Errorf("%s: %w", issuerKey, err)
	}
	if !slices.Contains(o.Scopes, "openid") {
		o.Scopes = append([]string{"openid"}, o.Scopes...)
	}
	own := &settings{properties: map[string]string{issuerKey: strings.TrimSuffix(o.Issuer, "/") + "/.well-known/openid-configuration"}}
	if o.Truststore != "" {
		own.jaas = map[string]string{"ssl.truststore.location": o.Truststore, "ssl.truststore.type": "PEM"}
	}
	sasl := &settings{properties: properties}
	naming := sasl.naming()
	naming.UserClaim, naming.UserPrefix = cmp.Or(o.UserClaim, naming.UserClaim), cmp.Or(o.UserPrefix, naming.UserPrefix)
	if slices.Contains(o.AllowedGroups, config.Everybody) {
		o.AllowedGroups = nil
	}
	if len(o.AllowedGroups) > 0 && naming.GroupsClaim == "" {
		return nil, errors.New(allowedGroupsKey + " needs " + GroupsClaimKey)
	}
	p := &OpenID{options: o, naming: naming, discovery: own.endpoint(issuerKey), validator: Server{
		skew:   sasl.clockSkew(),
		issuer: o.Issuer, issuerKey: issuerKey, audiences: []string{o.ClientID}, audienceKey: "console.oidc.client.id",
	}}
	return p, cmp.Or(own.err, sasl.err)
}

// In returns a provider that knows the other users of a cluster.
func (p *OpenID) In(c Cluster) *OpenID {
	joined := *p
	joined.naming.cluster = c
	return &joined
}

// Naming says how the provider's accounts become principals.
func (p *OpenID) Naming() Naming { return p.naming }

// Rules is equal on nodes that have the same prefix, groups claim and allowed groups. It is empty without those settings.
func (p *OpenID) Rules() string {
	if p.naming.UserPrefix == "" && p.naming.GroupsClaim == "" {
		return ""
	}
	allowed := slices.Sorted(slices.Values(p.options.AllowedGroups))
	return url.Values{"prefix": {p.naming.UserPrefix}, "groups": {p.naming.GroupsClaim}, "allowed": allowed}.Encode()
}

// An Attempt has the secrets of one login. The browser keeps it meanwhile, so that any node can finish the login.
type Attempt struct {
	State, Nonce, Verifier string
	// Online means that offline_access is not added to the scopes, because the provider has refused it to this client.
	Online bool
}

// NewAttempt returns an attempt with new secrets.
func NewAttempt() Attempt {
	return Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()}
}

// Begin returns the provider's page for a login. That sends the browser back to redirectURL, with a code and the attempt's state.
func (p *OpenID) Begin(ctx context.Context, redirectURL string, a Attempt) (page string, _ error) {
	at, err := discover(ctx, p.discovery, p.options.Issuer)
	if err != nil {
		return "", err
	}
	return p.loginPage(at, redirectURL, a), nil
}

func (p *OpenID) loginPage(at *provider, redirectURL string, a Attempt) string {
	flow := p.flow(redirectURL)
	flow.Scopes = p.scopes(at)
	// For offline_access, a provider may ask for consent at each login, or refuse the client on a page of its own. So a console that
	// has no groups to keep current must ask for it in its settings.
	wantsOffline := p.options.AddScopes && (p.naming.GroupsClaim != "" || at.isEntra())
	if wantsOffline && !a.Online && at.needsOfflineScope() {
		flow.Scopes = append(flow.Scopes, offlineScope)
	}
	return at.loginPage(flow, a)
}

// MayRetryOnline reports whether the provider may have refused a login only for the offline_access that Begin has added.
func (p *OpenID) MayRetryOnline(a Attempt, query url.Values) bool {
	return p.options.AddScopes && a.State != "" && !a.Online && query.Get("error") == "invalid_scope"
}

func (p *OpenID) flow(redirectURL string) oauth2.Config {
	return oauth2.Config{ClientID: p.options.ClientID, ClientSecret: p.options.ClientSecret, RedirectURL: redirectURL}
}

// scopes returns those for the user's claims.
func (p *OpenID) scopes(at *provider) []string {
	scopes := slices.Clone(p.options.Scopes)
	if p.options.AddScopes && p.naming.GroupsClaim != "" && slices.Contains(at.Scopes, "groups") {
		scopes = append(scopes, "groups")
	}
	return scopes
}

// Finish takes the query with which the browser came back. If it fails, the login has only the user's name, as far as that is known.
func (p *OpenID) Finish(ctx context.Context, redirectURL string, a Attempt, query url.Values) (Login, error) {
	switch {
	case a.State == "" || a.Nonce == "" || query.Get("state") != a.State:
		return Login{}, errors.New("this browser did not begin this login, or began it too long ago: sign in again")
	case query.Get("error") == "invalid_scope":
		return Login{}, errors.New(`the identity provider refused the login with "invalid_scope": set console.oidc.scopes`)
	case query.Has("error"):
		return Login{}, fmt.Errorf("the identity provider refused the login: %.64q", query.Get("error"))
	}
	at, err := discover(ctx, p.discovery, p.options.Issuer)
	if err != nil {
		return Login{}, err
	}
	tokens, err := at.redeem(ctx, p.flow(redirectURL), query.Get("code"), a.Verifier)
	if err != nil {
		return Login{}, err
	}
	return p.newLogin(ctx, at, tokens, a.Nonce)
}

// Check tests what a login needs and no user takes part in: the issuer, its keys, and the client's secret.
func (p *OpenID) Check(ctx context.Context) error {
	at, err := discover(ctx, p.discovery, p.options.Issuer)
	if err != nil {
		return err
	}
	if _, err := at.keys(ctx); err != nil {
		return err
	}
	// The provider refuses this code in any case. The kind of its refusal shows whether it has accepted the client.
	made := NewAttempt()
	if _, err := at.redeem(ctx, p.flow("http://localhost/"), made.State, made.Verifier); errors.Is(err, ErrClientRefused) {
		return err
	}
	return nil
}
