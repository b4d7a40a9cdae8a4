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
	"time"

	"github.com/go-jose/go-jose/v4/json"
	"golang.org/x/oauth2"

	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/config"
)

const issuerKey = "console.oidc.issuer.url"

// OpenIDOptions are the console.oidc.* settings.
type OpenIDOptions struct {
	Issuer, ClientID, ClientSecret string
	Scopes                         []string
	UserClaim                      string
	Truststore                     string // a PEM file, or ""
}

// An OpenID logs people in by OpenID Connect's authorization code flow with PKCE. Logins are rare, so each one reads the provider's
// endpoints and keys anew, and nothing is cached.
type OpenID struct {
	options   OpenIDOptions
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
	p := &OpenID{options: o, discovery: own.endpoint(issuerKey), validator: Server{
		subjectClaim: cmp.Or(o.UserClaim, sasl.subjectClaim()), skew: sasl.clockSkew(),
		issuer: o.Issuer, issuerKey: issuerKey, audiences: []string{o.ClientID}, audienceKey: "console.oidc.client.id",
	}}
	return p, cmp.Or(own.err, sasl.err)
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

// An Attempt has the secrets of one login. The browser keeps it meanwhile, so that any node can finish the login.
type Attempt struct{ State, Nonce, Verifier string }

// Begin returns the provider's page for a login. That sends the browser back to redirectURL, with a code and the attempt's state.
func (p *OpenID) Begin(ctx context.Context, redirectURL string) (page string, _ Attempt, _ error) {
	flow, _, err := p.discover(ctx, redirectURL)
	if err != nil {
		return "", Attempt{}, err
	}
	a := Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	return flow.AuthCodeURL(a.State, oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)), a, nil
}

// Finish takes the query with which the browser came back. It returns the user, as far as that is known, and the token's expiry.
func (p *OpenID) Finish(ctx context.Context, redirectURL string, a Attempt, query url.Values) (user string, expires time.Time, _ error) {
	switch {
	case a.State == "" || a.Nonce == "" || query.Get("state") != a.State:
		return "", expires, errors.New("this browser did not begin this login, or began it too long ago: sign in again")
	case query.Has("error"):
		return "", expires, fmt.Errorf("the identity provider refused the login: %.64q", query.Get("error"))
	}
	flow, jwks, err := p.discover(ctx, redirectURL)
	if err != nil {
		return "", expires, err
	}
	token, err := p.redeem(ctx, flow, query.Get("code"), a.Verifier)
	if err != nil {
		return "", expires, err
	}
	validator := p.validator
	if validator.keys, err = fetchKeys(ctx, jwks); err != nil {
		return "", expires, fmt.Errorf("cannot fetch the identity provider's keys: %w", err)
	}
	if user, expires, err = validator.validate(token); err != nil {
		return user, expires, err
	}
	return user, expires, p.checkIDClaims(token, a.Nonce)
}

func (p *OpenID) discover(ctx context.Context, redirectURL string) (_ *oauth2.Config, jwks *endpoint, _ error) {
	body, err := p.discovery.get(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot reach the identity provider: %w", err)
	}
	var found struct {
		Issuer        string `json:"issuer"`
		Authorization string `json:"authorization_endpoint"`
		Token         string `json:"token_endpoint"`
		Keys          string `json:"jwks_uri"`

		Methods []string `json:"token_endpoint_auth_methods_supported"`
	}
	if json.Unmarshal(body, &found) != nil {
		return nil, nil, fmt.Errorf("%s is not an OpenID configuration: check %s", p.discovery.url, issuerKey)
	}
	if found.Issuer != p.options.Issuer {
		return nil, nil, fmt.Errorf("the identity provider calls itself %.200q, but %s is %q", found.Issuer, issuerKey, p.options.Issuer)
	}
	_, authorizationErr := parseProviderURL(found.Authorization)
	_, tokenErr := parseProviderURL(found.Token)
	keysURL, keysErr := parseProviderURL(found.Keys)
	if err := cmp.Or(authorizationErr, tokenErr, keysErr); err != nil {
		return nil, nil, fmt.Errorf("%s has an invalid endpoint: %w", p.discovery.url, err)
	}
	flow := &oauth2.Config{
		ClientID: p.options.ClientID, ClientSecret: p.options.ClientSecret, Scopes: p.options.Scopes, RedirectURL: redirectURL,
		Endpoint: oauth2.Endpoint{AuthURL: found.Authorization, TokenURL: found.Token},
	}
	// By default the library tries HTTP Basic first, and a provider that refuses it may use up the code.
	onlyPost := slices.Contains(found.Methods, "client_secret_post") && !slices.Contains(found.Methods, "client_secret_basic")
	if p.options.ClientSecret == "" || onlyPost {
		flow.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return flow, &endpoint{keysURL, p.discovery.client}, nil
}

// redeem exchanges a code for an ID token.
func (p *OpenID) redeem(ctx context.Context, flow *oauth2.Config, code, verifier string) (string, error) {
	tokens, err := flow.Exchange(context.WithValue(ctx, oauth2.HTTPClient, p.discovery.client), code, oauth2.VerifierOption(verifier))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text may quote the request. keeps I4
		return "", fmt.Errorf("the identity provider gave no token: it answered %d %.64q", refusal.Response.StatusCode, refusal.ErrorCode)
	} else if err != nil {
		return "", fmt.Errorf("the identity provider gave no token: %w", err)
	}
	token, ok := tokens.Extra("id_token").(string)
	if !ok {
		return "", errors.New("the identity provider's response has no id_token")
	}
	return token, nil
}

// fetchKeys returns a set that does not follow its endpoint.
func fetchKeys(ctx context.Context, jwks *endpoint) (*keySet, error) {
	body, err := jwks.get(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := parseKeys(body)
	return &keySet{state: watch.New(keyState{keys: keys, stopped: true})}, err
}

// checkIDClaims applies what OpenID Connect demands beyond a Kafka login, to a token that has been validated.
func (p *OpenID) checkIDClaims(token, nonce string) error {
	var claims struct {
		Nonce         string `json:"nonce"`
		Party         string `json:"azp"`
		EmailVerified any    `json:"email_verified"` // some providers send a string
	}
	switch err := json.Unmarshal(decodePart(token, 1), &claims); {
	case err != nil:
		return errors.New("the token's claims are malformed")
	case claims.Nonce != nonce:
		return errors.New("the token's nonce is not that of this login")
	case claims.Party != "" && claims.Party != p.options.ClientID:
		return fmt.Errorf("the token was issued to the client %.100q", claims.Party)
	case p.validator.subjectClaim == "email" && fmt.Sprint(claims.EmailVerified) == "false":
		return errors.New("the identity provider has not verified the email address")
	}
	return nil
}
