package oauth

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/quire-log/quire/internal/security/auth"
)

// A source makes or fetches a JWT.
type source func() (string, error)

type client struct {
	source     source
	extensions map[string]string
	cache      auth.CredentialCache[string]
}

// NewClient reads a client's sasl.* properties and JAAS options.
func NewClient(properties, jaas map[string]string) (sasl.Mechanism, error) {
	const unsecured = "internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler"
	s, c := &settings{properties: properties, jaas: jaas}, &client{}
	handler := s.class("sasl.login.callback.handler.class", "OAuthBearerLoginCallbackHandler", unsecured)
	if handler == unsecured || handler == "" && (s.get("sasl.oauthbearer.token.endpoint.url") == "" || len(withPrefix(jaas, "unsecuredLogin")) > 0) {
		c.source, c.extensions = s.unsecuredTokens(), withPrefix(jaas, "unsecuredLoginExtension_")
	} else {
		c.source, c.extensions = s.issuedTokens(), withPrefix(jaas, "extension_")
	}
	return c, s.err
}

func (*client) Name() string { return Name }

func (c *client) Authenticate(ctx context.Context, _ string) (sasl.Session, []byte, error) {
	token, err := c.cache.Get(ctx, c.fetch)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot get an OAuth token: %w", err)
	}
	message := []byte("n,," + separator + "auth=Bearer " + token + separator)
	for key, value := range c.extensions {
		message = append(message, key+"="+value+separator...)
	}
	return c, append(message, separator...), nil
}

// Challenge acknowledges an error challenge. The server then fails the login with its cause.
func (*client) Challenge(challenge []byte) (done bool, answer []byte, err error) {
	if len(challenge) > 0 {
		answer = []byte(separator)
	}
	return true, answer, nil
}

func (c *client) fetch() (token string, expires time.Time, err error) {
	token, err = c.source()
	var claims jwt.Claims
	if json.Unmarshal(decodePart(token, 1), &claims) == nil { // an opaque token is for the server to judge
		expires = claims.Expiry.Time()
	}
	return token, expires, err
}

// issuedTokens reads a token file, or uses the client_credentials or the jwt-bearer grant.
func (s *settings) issuedTokens() source {
	retriever := s.class("sasl.oauthbearer.jwt.retriever.class", "DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever", "JwtBearerJwtRetriever")
	e := s.endpoint("sasl.oauthbearer.token.endpoint.url")
	if e.isFile() {
		return func() (string, error) {
			b, err := e.get(context.Background())
			return strings.TrimSpace(string(b)), err
		}
	}
	g := &grant{endpoint: e, form: url.Values{"grant_type": {"client_credentials"}}}
	if scope := cmp.Or(s.get("sasl.oauthbearer.scope"), s.jaas["scope"]); scope != "" {
		g.form.Set("scope", scope)
	}
	id := cmp.Or(s.get("sasl.oauthbearer.client.credentials.client.id"), s.jaas["clientId"])
	secret := cmp.Or(s.get("sasl.oauthbearer.client.credentials.client.secret"), s.jaas["clientSecret"])
	switch {
	case retriever == "JwtBearerJwtRetriever":
		g.form.Set("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")
		g.assertionField, g.assertion = "assertion", s.assertions()
	case s.get("sasl.oauthbearer.assertion.file") != "" || s.get("sasl.oauthbearer.assertion.claim.iss") != "":
		g.form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		g.assertionField, g.assertion = "client_assertion", s.assertions()
		if id != "" {
			g.form.Set("client_id", id)
		}
	case id == "" || secret == "":
		s.fail("the token endpoint needs %[1]sclient.credentials.client.id and %[1]sclient.credentials.client.secret", keyPrefix)
	case strings.EqualFold(s.get("sasl.oauthbearer.header.urlencode"), "true"):
		g.id, g.secret = url.QueryEscape(id), url.QueryEscape(secret)
	default:
		g.id, g.secret = id, secret
	}
	return g.request
}

// A grant is a request to the token endpoint. It has either a secret or an assertion.
type grant struct {
	endpoint       *endpoint
	form           url.Values
	id, secret     string
	assertionField string
	assertion      source
}

func (g *grant) request() (string, error) {
	form := maps.Clone(g.form)
	if g.assertion != nil {
		assertion, err := g.assertion()
		if err != nil {
			return "", fmt.Errorf("assertion: %w", err)
		}
		form.Set(g.assertionField, assertion)
	}
	req, err := http.NewRequest(http.MethodPost, g.endpoint.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if g.assertion == nil {
		req.SetBasicAuth(g.id, g.secret)
	}
	body, err := g.endpoint.do(req)
	if err != nil {
		return "", err
	}
	var tokens struct {
		Access string `json:"access_token"`
		ID     string `json:"id_token"`
	}
	if json.Unmarshal(body, &tokens) != nil || tokens.Access+tokens.ID == "" {
		return "", fmt.Errorf("the response of %s has no access_token", g.endpoint.url.Redacted())
	}
	return cmp.Or(tokens.Access, tokens.ID), nil
}
