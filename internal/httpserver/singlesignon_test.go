package httpserver

import (
	"crypto/ed25519"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/testing/must"
)

// startProvider returns a function that logs in with a token of an hour, some of whose claims are replaced.
func startProvider(t *testing.T) (*SingleSignOn, func(changed map[string]any) (string, error)) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		self := "http://" + r.Host
		w.Header().Set("Content-Type", "application/json")
		must.Succeed(t, json.NewEncoder(w).Encode(map[string]any{ // one response for all endpoints. The code is the token
			"issuer": self, "authorization_endpoint": self, "token_endpoint": self, "jwks_uri": self,
			"keys": []jose.JSONWebKey{{Key: key.Public()}}, "access_token": "a", "id_token": r.FormValue("code"),
		}))
	}))
	t.Cleanup(server.Close)
	sasl := map[string]string{"sasl.oauthbearer.sub.claim.name": "email"}
	s := &SingleSignOn{Provider: must.Get(oauth.NewOpenID(oauth.OpenIDOptions{Issuer: server.URL, ClientID: "quire"}, sasl))}
	signer := must.Get(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil))
	return s, func(changed map[string]any) (string, error) {
		now := time.Now().Unix()
		claims := map[string]any{"iss": server.URL, "aud": "quire", "email": "ann", "nonce": "n", "iat": now, "exp": now + 3600}
		maps.Copy(claims, changed)
		query := url.Values{"state": {"s"}, "code": {must.Get(jwt.Signed(signer).Claims(claims).Serialize())}}
		return s.Finish(httptest.NewRequest(http.MethodPut, "/", nil), "", oauth.Attempt{State: "s", Nonce: "n"}, query)
	}
}

func TestSingleSignOnEndsWithItsToken(t *testing.T) {
	s, login := startProvider(t)
	synctest.Test(t, func(t *testing.T) {
		token := must.Get(login(nil))
		time.Sleep(time.Hour - time.Second)
		before := s.User(token)
		time.Sleep(time.Second)
		if after := s.User(token); before != "ann" || after != "" {
			t.Errorf("the user is %q before the expiry, and %q after it", before, after)
		}
	})
}

func TestSingleSignOnRefusesWrongClaims(t *testing.T) {
	_, login := startProvider(t)
	for want, claims := range map[string]map[string]any{
		"console.oidc.issuer.url": {"iss": "other"},
		"console.oidc.client.id":  {"aud": []string{}},
		"issued to the client":    {"aud": []string{"quire", "other"}, "azp": "other"},
		"nonce":                   {"nonce": nil},
		"expired":                 {"exp": 1},
		"no email claim":          {"email": nil},
		"not verified":            {"email_verified": false},
	} {
		if _, err := login(claims); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", claims, err, want)
		}
	}
}

func TestSingleSignOnRefusesWrongSettings(t *testing.T) {
	for want, o := range map[string]oauth.OpenIDOptions{
		"needs console.oidc.client.id": {Issuer: "https://login.example"},
		"expected https":               {Issuer: "http://login.example", ClientID: "quire"},
		"expected a URL":               {Issuer: "login.example", ClientID: "quire"},
		"absent.pem":                   {Issuer: "https://login.example", ClientID: "quire", Truststore: "absent.pem"},
	} {
		if _, err := oauth.NewOpenID(o, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", o, err, want)
		}
	}
}
