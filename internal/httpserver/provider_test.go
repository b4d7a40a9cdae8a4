package httpserver

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/testing/must"
)

type object = map[string]any

// A testProvider answers with what its fields hold. It runs outside the test's bubble, and learns the bubble's time from now.
type testProvider struct {
	url string
	key ed25519.PrivateKey
	now atomic.Int64

	mu       sync.Mutex
	id       object // replaces claims of the ID token
	access   object // if not nil, the access token is a JWT with these claims
	info     object // if nil, UserInfo fails
	response object // replaces fields of the token response
	refusal  string // the error code of the token endpoint
	issued   int    // the only valid refresh token
}

func startProvider(t *testing.T) *testProvider {
	p := &testProvider{key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), info: object{"sub": "7"}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		status, body := p.answer(r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		must.Succeed(t, json.NewEncoder(w).Encode(body))
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func with(base, changes object) object {
	maps.Copy(base, changes)
	return base
}

func (p *testProvider) answer(r *http.Request) (status int, _ object) {
	switch r.URL.Path {
	case "/keys":
		return http.StatusOK, object{"keys": []jose.JSONWebKey{{Key: p.key.Public()}}}
	case "/info":
		if p.info == nil {
			return http.StatusBadGateway, nil
		}
		return http.StatusOK, p.info
	case "/token":
		return p.issue(r)
	}
	return http.StatusOK, object{
		"issuer": p.url, "authorization_endpoint": p.url, "token_endpoint": p.url + "/token", "jwks_uri": p.url + "/keys",
		"userinfo_endpoint": p.url + "/info",
	}
}

func (p *testProvider) issue(r *http.Request) (status int, _ object) {
	if used := r.FormValue("refresh_token"); used != "" && used != fmt.Sprint(p.issued) {
		return http.StatusBadRequest, object{"error": "invalid_grant"}
	}
	if p.refusal != "" {
		return http.StatusBadRequest, object{"error": p.refusal}
	}
	sign := func(claims object) string {
		signer := must.Get(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: p.key}, nil))
		standard := object{"iss": p.url, "sub": "7", "aud": "quire", "iat": p.now.Load(), "exp": p.now.Load() + 3600}
		return must.Get(jwt.Signed(signer).Claims(with(standard, claims)).Serialize())
	}
	p.issued++
	tokens := object{"access_token": "a", "refresh_token": fmt.Sprint(p.issued)}
	tokens["id_token"] = sign(with(object{"email": "ann", "nonce": "n"}, p.id))
	if p.access != nil {
		tokens["access_token"] = sign(p.access)
	}
	return http.StatusOK, with(tokens, p.response)
}

func (p *testProvider) change(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// A testConsole has the single sign-on of a node whose user claim is email.
type testConsole struct {
	*SingleSignOn
	t        *testing.T
	provider *testProvider
	logged   bytes.Buffer
}

func (p *testProvider) console(t *testing.T, o oauth.OpenIDOptions, groupsClaim string) *testConsole {
	o.Issuer, o.ClientID = p.url, "quire"
	sasl := map[string]string{"sasl.oauthbearer.sub.claim.name": "email", oauth.GroupsClaimKey: groupsClaim}
	c := &testConsole{t: t, provider: p}
	c.SingleSignOn = NewSingleSignOn(must.Get(oauth.NewOpenID(o, sasl)), "", nil, slog.New(slog.NewTextHandler(&c.logged, nil)))
	t.Cleanup(c.Close)
	return c
}

func (c *testConsole) signIn() (token string, _ error) {
	c.provider.now.Store(time.Now().Unix())
	query := url.Values{"state": {"s"}, "code": {"c"}}
	return c.Finish(httptest.NewRequest(http.MethodPut, "/", nil), "", oauth.Attempt{State: "s", Nonce: "n"}, query)
}

// who returns a session's user and groups.
func (c *testConsole) who(token string) string {
	c.provider.now.Store(time.Now().Unix())
	p := c.Principal(c.t.Context(), token)
	if p.Groups == auth.UnknownGroups {
		return p.Name + "[?]"
	}
	return fmt.Sprint(p.Name, p.Groups.Names())
}

// expect waits on the bubble's clock, and then makes a request.
func (c *testConsole) expect(after time.Duration, token, want string) {
	c.t.Helper()
	time.Sleep(after)
	if got := c.who(token); got != want {
		c.t.Errorf("after %v: got %s, want %s", after, got, want)
	}
}
