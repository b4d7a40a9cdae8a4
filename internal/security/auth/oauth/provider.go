package oauth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4/json"
	"golang.org/x/oauth2"

	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/config"
)

// These errors concern all users, so the operator must learn of them.
var (
	ErrClientRefused = errors.New("the identity provider refuses console.oidc.client.id or console.oidc.client.secret")
	ErrProvider      = errors.New("cannot use the identity provider")
)

// ErrRevoked means that the provider no longer vouches for a user.
var ErrRevoked = errors.New("the identity provider refuses the login")

const offlineScope = "offline_access"

// A provider is what an issuer's discovery document says. Each login has its own.
type provider struct {
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	Keys          string   `json:"jwks_uri"`
	UserInfo      string   `json:"userinfo_endpoint"`
	Scopes        []string `json:"scopes_supported"`
	Methods       []string `json:"token_endpoint_auth_methods_supported"`

	client      *http.Client
	secretStyle oauth2.AuthStyle // how the client's secret was last sent
}

func parseProviderURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return nil, errors.New("expected a URL such as https://login.example.com")
	}
	if isLocal := u.Scheme == "http" && config.IsLoopback(u.Hostname()); u.Scheme != "https" && !isLocal {
		return nil, errors.New("expected https, or http on a loopback address")
	}
	return u, nil
}

// discover reads the document of an issuer. Its errors are ErrProvider.
func discover(ctx context.Context, document *endpoint, issuer string) (*provider, error) {
	body, err := document.get(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w of %s: %w", ErrProvider, issuerKey, err)
	}
	p := &provider{client: document.client}
	if json.Unmarshal(body, p) != nil {
		return nil, fmt.Errorf("%w: %s is not an OpenID configuration: check %s", ErrProvider, document.url, issuerKey)
	}
	if p.Issuer != issuer {
		return nil, fmt.Errorf("%w: it calls itself %.200q, but %s is %q", ErrProvider, p.Issuer, issuerKey, issuer)
	}
	for _, address := range []string{p.Authorization, p.Token, p.Keys} {
		if _, err := parseProviderURL(address); err != nil {
			return nil, fmt.Errorf("%w: %s has an invalid endpoint: %w", ErrProvider, document.url, err)
		}
	}
	return p, nil
}

// Three providers depart from the standard in how a client gets a refresh token.

// isKeycloak: it always gives one. For offline_access it would give one that outlasts a logout, and refuse users without that role.
func (p *provider) isKeycloak() bool {
	return strings.HasSuffix(p.Authorization, "/protocol/openid-connect/auth")
}

// isGoogle: it refuses offline_access, and has the parameter access_type instead.
func (p *provider) isGoogle() bool { return p.Issuer == "https://accounts.google.com" }

// isEntra: it grants offline_access with any other scope, and many tenants let only administrators answer a prompt for consent.
func (p *provider) isEntra() bool {
	return strings.HasPrefix(p.Authorization, "https://login.microsoftonline.")
}

// needsOfflineScope reports whether the provider gives a refresh token only to a client that asks for one.
func (p *provider) needsOfflineScope() bool {
	return p.isGoogle() || (slices.Contains(p.Scopes, offlineScope) && !p.isKeycloak())
}

// loginPage returns the URL of an authorization request.
func (p *provider) loginPage(flow oauth2.Config, a Attempt) string {
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)}
	if i := slices.Index(flow.Scopes, offlineScope); i >= 0 {
		if !p.isEntra() {
			options = append(options, oauth2.ApprovalForce) // prompt=consent, which section 11 of OpenID Connect Core demands
		}
		if p.isGoogle() {
			options = append(options, oauth2.AccessTypeOffline)
			flow.Scopes = slices.Concat(flow.Scopes[:i], flow.Scopes[i+1:])
		}
	}
	flow.Endpoint.AuthURL = p.Authorization
	return flow.AuthCodeURL(a.State, options...)
}

// prepare returns what the library needs for one request to the token endpoint.
func (p *provider) prepare(ctx context.Context, flow oauth2.Config) (context.Context, *oauth2.Config) {
	flow.Endpoint = oauth2.Endpoint{TokenURL: p.Token, AuthStyle: p.secretStyle}
	return context.WithValue(ctx, oauth2.HTTPClient, p.client), &flow
}

// redeem sends the client's secret by HTTP Basic, and in the form if that is refused. The library would try both after any error,
// and report only the second, which can hide that the user was removed.
func (p *provider) redeem(ctx context.Context, flow oauth2.Config, code, verifier string) (*oauth2.Token, error) {
	try := func(style oauth2.AuthStyle) (*oauth2.Token, error) {
		p.secretStyle = style
		ctx, flow := p.prepare(ctx, flow)
		return flow.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	}
	// A provider that refuses HTTP Basic may use up the code.
	onlyPost := slices.Contains(p.Methods, "client_secret_post") && !slices.Contains(p.Methods, "client_secret_basic")
	if flow.ClientSecret == "" || onlyPost {
		tokens, err := try(oauth2.AuthStyleInParams)
		return tokens, tokenError(err, ErrProvider)
	}
	tokens, err := try(oauth2.AuthStyleInHeader)
	if mayRefuseBasic(err) {
		tokens, err = try(oauth2.AuthStyleInParams)
	}
	return tokens, tokenError(err, ErrProvider)
}

// refresh asks in the way that has worked for the code. So any refusal that is neither temporary nor about the client is about the
// user, whatever its error code.
func (p *provider) refresh(ctx context.Context, flow oauth2.Config, refreshToken string) (*oauth2.Token, error) {
	ctx, prepared := p.prepare(ctx, flow)
	tokens, err := prepared.TokenSource(ctx, &oauth2.Token{RefreshToken: refreshToken}).Token()
	return tokens, tokenError(err, ErrRevoked)
}

func mayRefuseBasic(err error) bool {
	refusal, answered := errors.AsType[*oauth2.RetrieveError](err)
	return answered && !isTemporary(refusal) && !errors.Is(tokenError(err, ErrProvider), ErrRevoked)
}

func isTemporary(refusal *oauth2.RetrieveError) bool {
	status := refusal.Response.StatusCode
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout ||
		slices.Contains([]string{"temporarily_unavailable", "server_error", "slow_down"}, refusal.ErrorCode)
}

// tokenError leaves out the text of a refusal, which may quote the request. kind is for a refusal that names no known cause. keeps I4
func tokenError(err, kind error) error {
	if err == nil {
		return nil
	}
	refusal, answered := errors.AsType[*oauth2.RetrieveError](err)
	if !answered {
		return fmt.Errorf("%w: it gave no token: %w", ErrProvider, err)
	}
	status := refusal.Response.StatusCode
	switch {
	case slices.Contains([]string{"invalid_grant", "access_denied", "interaction_required"}, refusal.ErrorCode):
		kind = ErrRevoked
	case refusal.ErrorCode == "invalid_client" || status == http.StatusUnauthorized:
		kind = ErrClientRefused
	case refusal.ErrorCode == "unauthorized_client" || isTemporary(refusal):
		kind = ErrProvider
	}
	return fmt.Errorf("%w: it answered %d %.64q to the request for a token", kind, status, refusal.ErrorCode)
}

// get sends the access token, if there is one.
func (p *provider) get(ctx context.Context, address, accessToken string) ([]byte, error) {
	u, err := parseProviderURL(address)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	if accessToken != "" {
		req.Header.Set("Authorization", "Bearer "+accessToken)
	}
	return (&endpoint{u, p.client}).do(req)
}

// keys returns a set that does not follow its endpoint.
func (p *provider) keys(ctx context.Context) (*keySet, error) {
	state := keyState{stopped: true}
	body, err := p.get(ctx, p.Keys, "")
	if err == nil {
		state.keys, err = parseKeys(body)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: cannot fetch its keys: %w", ErrProvider, err)
	}
	return &keySet{state: watch.New(state)}, nil
}

// userInfo returns the claims of the UserInfo endpoint, if they are about the subject.
func (p *provider) userInfo(ctx context.Context, keys *keySet, accessToken, subject string) (info claims, _ error) {
	body, err := p.get(ctx, p.UserInfo, accessToken)
	refusal, answered := errors.AsType[*statusError](err)
	if answered && (refusal.status == http.StatusUnauthorized || refusal.status == http.StatusForbidden) {
		return nil, fmt.Errorf("%w: %w", ErrRevoked, err)
	}
	if body = bytes.TrimSpace(body); err == nil && !bytes.HasPrefix(body, []byte("{")) { // the response may be signed
		body, err = keys.verify(string(body))
	}
	if err == nil && json.Unmarshal(body, &info) != nil {
		err = errors.New("the response is malformed")
	}
	if err == nil && (subject == "" || info.text("sub") != subject) {
		err = errors.New("the response is not about the subject of the ID token")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: UserInfo: %w", ErrProvider, err)
	}
	return info, nil
}

// accessClaims returns the claims of an access token that the provider has signed for the subject, or nil: most are opaque.
func (p *provider) accessClaims(keys *keySet, accessToken, subject string) (c claims) {
	payload, err := keys.verify(accessToken)
	if cmp.Or(err, json.Unmarshal(payload, &c)) != nil || c.text("iss") != p.Issuer || c.text("sub") != subject {
		return nil
	}
	return c
}
