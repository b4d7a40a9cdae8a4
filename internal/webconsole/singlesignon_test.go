package webconsole_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

// startWithSignOn returns a console with a browser's cookies. Its provider takes the nonce as the code, and signs in the account ann.
func startWithSignOn(t *testing.T, options ...quiretest.Option) (*quire.Node, console) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		self := "http://" + r.Host
		w.Header().Set("Content-Type", "application/json")
		must.Succeed(t, json.NewEncoder(w).Encode(map[string]any{ // one response for all endpoints
			"issuer": self, "authorization_endpoint": self, "token_endpoint": self, "jwks_uri": self,
			"scopes_supported": []string{"offline_access"}, "keys": []jose.JSONWebKey{{Key: providerKey.Public()}}, "access_token": "a",
			"id_token": sign(map[string]any{
				"iss": self, "aud": "quire", "sub": "ann", "nonce": r.FormValue("code"),
				"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
			}),
		}))
	}))
	t.Cleanup(provider.Close)
	n, c := start(t, append(options, secured,
		quiretest.With("console.oidc.issuer.url", provider.URL), quiretest.With("console.oidc.client.id", "quire"))...)
	c.client = &http.Client{Jar: must.Get(cookiejar.New(nil))}
	return n, c.with("Origin", c.url)
}

// toProvider sends a request, and returns the query with which its response sends the browser to the provider.
func (c console) toProvider(request string) url.Values {
	c.t.Helper()
	var begun struct{ URL string }
	_, body := c.send(request)
	must.Succeed(c.t, json.Unmarshal([]byte(body), &begun))
	return must.Get(url.Parse(begun.URL)).Query()
}

const beginSignOn = "POST /session/oidc {}"

func comeBack(login url.Values, more string) string {
	return fmt.Sprintf(`PUT /session/oidc {"query":"state=%s&code=%s%s"}`, login.Get("state"), login.Get("nonce"), more)
}

func TestABrowserKeepsItsNewestLogins(t *testing.T) {
	_, c := startWithSignOn(t)
	var logins []url.Values
	for range 9 {
		logins = append(logins, c.toProvider(beginSignOn))
	}
	c.want(comeBack(logins[0], ""), 401, "did not begin this login")
	c.want(comeBack(logins[8], ""), 200, "")
	c.want(comeBack(logins[8], ""), 401, "did not begin this login")
	c.want(comeBack(logins[1], ""), 200, "")
	c.want(comeBack(logins[1], ""), 401, "did not begin this login")
}

func TestSingleSignOnGivesNobodyTheNameOfALocalUser(t *testing.T) {
	_, c := startWithSignOn(t)
	c.want(comeBack(c.toProvider(beginSignOn), ""), 200, "")
	c.want("GET /session", 200, `"user":"ann"`)
	console{t: t, url: c.url}.as("root", "pw").want(createAnn, 200, "")
	c.want("GET /topics", 401, "")
	c.want(comeBack(c.toProvider(beginSignOn), ""), 401, "has the name of a local user")
}

func TestALoginIsRepeatedOnceWithoutOfflineAccess(t *testing.T) {
	_, c := startWithSignOn(t, quiretest.With("sasl.oauthbearer.groups.claim.name", "groups"))
	const refused = "&error=invalid_scope"
	first := c.toProvider(beginSignOn)
	second := c.toProvider(comeBack(first, refused))
	if first.Get("scope") != "openid profile email offline_access" || second.Get("scope") != "openid profile email" {
		t.Errorf("the logins are %v and %v", first, second)
	}
	c.want(comeBack(second, refused), 401, "console.oidc.scopes")
}

func TestASessionIsSharedOnlyUnderTheSameRules(t *testing.T) {
	for prefix, want := range map[string]string{"": `"ann"`, "sso/": `""`} {
		n, c := startWithSignOn(t, quiretest.With("console.oidc.user.prefix", prefix))
		c.want(comeBack(c.toProvider(beginSignOn), ""), 200, "")
		c.want("GET /session", 200, `"user":"`+prefix+`ann"`)
		_, token, _ := strings.Cut(c.client.Jar.Cookies(must.Get(url.Parse(c.url + rest.Prefix)))[0].Value, ".")
		conn := must.Get((&peer.Dialer{SASL: loginOf("root")}).Connect(t.Context(), n.Addr()))
		t.Cleanup(conn.Close)
		query := must.Get(json.Marshal(rest.Request{Method: http.MethodGet, URL: "session", Body: []byte(token)})) // as 0.8.0 asks
		body, _, err := private.ReadAdminResponse(conn.Request(t.Context(), &private.Message{APIKey: private.ConsoleKey, Body: query}))
		if err != nil || string(body) != want {
			t.Errorf("with the prefix %q: got %s and %v, want %s", prefix, body, err, want)
		}
	}
}
