package oauth

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"golang.org/x/oauth2"

	"github.com/quire-log/quire/internal/testing/must"
)

// A provider may take a code only once, even if it refuses the request.
func TestOpenIDRedeemsACodeAtTheFirstTry(t *testing.T) {
	for _, c := range []struct {
		secret  string
		methods []string
		inForm  bool
	}{
		{"", nil, true},
		{"s", nil, false},
		{"s", []string{"client_secret_post"}, true},
		{"s", []string{"client_secret_post", "client_secret_basic"}, false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if inForm := r.FormValue("client_id") == "quire"; r.Method == http.MethodPost && inForm != c.inForm {
				t.Errorf("%+v: the form is %v", c, r.Form)
			}
			self := "http://" + r.Host
			w.Header().Set("Content-Type", "application/json")
			must.Succeed(t, json.NewEncoder(w).Encode(map[string]any{ // one response for all endpoints
				"issuer": self, "authorization_endpoint": self, "token_endpoint": self, "jwks_uri": self,
				"token_endpoint_auth_methods_supported": c.methods, "access_token": "a", "id_token": "i",
			}))
		}))
		t.Cleanup(server.Close)
		p := must.Get(NewOpenID(OpenIDOptions{Issuer: server.URL, ClientID: "quire", ClientSecret: c.secret}, nil))
		at := must.Get(discover(t.Context(), p.discovery, server.URL))
		must.Get(at.redeem(t.Context(), p.flow(""), "code", "verifier"))
	}
}

// A provider that takes only HTTP Basic would refuse the secret in the form, and the operator would be told to correct it.
func TestABusyProviderHasNotRefusedTheSecret(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _, isBasic := r.BasicAuth(); isBasic {
			w.WriteHeader(http.StatusTooManyRequests)
		} else {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(server.Close)
	at := &provider{Token: server.URL, client: server.Client()}
	if _, err := at.redeem(t.Context(), oauth2.Config{ClientID: "quire", ClientSecret: "s"}, "c", "v"); !errors.Is(err, ErrProvider) {
		t.Errorf("got %v", err)
	}
}

// The provider takes only HTTP Basic, so a second try with the secret in the form would hide the cause.
func TestWhichAnswersToARefreshEndALogin(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   error
	}{
		{400, "invalid_grant", ErrRevoked}, {400, "invalid_request", ErrRevoked}, {403, "", ErrRevoked}, {200, "bad_token", ErrRevoked},
		{401, "", ErrClientRefused}, {400, "invalid_client", ErrClientRefused}, {400, "unauthorized_client", ErrProvider},
		{429, "", ErrProvider}, {408, "", ErrProvider}, {503, "", ErrProvider}, {400, "temporarily_unavailable", ErrProvider},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			body := map[string]string{"access_token": "a"}
			if _, _, isBasic := r.BasicAuth(); !isBasic {
				w.WriteHeader(http.StatusUnauthorized)
			} else if r.FormValue("refresh_token") != "" {
				w.WriteHeader(c.status)
				body = map[string]string{"error": c.code}
			}
			must.Succeed(t, json.NewEncoder(w).Encode(body))
		}))
		t.Cleanup(server.Close)
		at, flow := &provider{Token: server.URL, client: server.Client()}, oauth2.Config{ClientID: "quire", ClientSecret: "s"}
		must.Get(at.redeem(t.Context(), flow, "c", "v"))
		if _, err := at.refresh(t.Context(), flow, "r"); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestEachProviderIsAskedForARefreshTokenInItsWay(t *testing.T) {
	offline, standard := []string{offlineScope, "groups"}, "https://a.example/auth"
	const keycloak = "https://a.example/realms/r/protocol/openid-connect/auth"
	for _, c := range []struct {
		at              provider
		configured      bool
		online, grouped bool
		want            string // scope, prompt and access_type
	}{
		{at: provider{Authorization: standard, Scopes: offline}, want: "openid,,"},
		{at: provider{Authorization: standard, Scopes: offline}, grouped: true, want: "openid groups offline_access,consent,"},
		{at: provider{Authorization: standard, Scopes: offline}, grouped: true, online: true, want: "openid groups,,"},
		{at: provider{Authorization: standard, Scopes: offline}, grouped: true, configured: true, want: "openid,,"},
		{at: provider{Authorization: standard}, grouped: true, want: "openid,,"},
		{at: provider{Authorization: keycloak, Scopes: offline}, grouped: true, want: "openid groups,,"},
		{at: provider{Authorization: "https://login.microsoftonline.com/t/authorize", Scopes: offline}, want: "openid offline_access,,"},
		{at: provider{Authorization: standard, Issuer: "https://accounts.google.com"}, want: "openid,,"},
		{at: provider{Authorization: standard, Issuer: "https://accounts.google.com"}, grouped: true, want: "openid,consent,offline"},
	} {
		p := &OpenID{options: OpenIDOptions{Scopes: []string{"openid"}, AddScopes: !c.configured}}
		if c.grouped {
			p.naming.GroupsClaim = "groups"
		}
		query := must.Get(url.Parse(p.loginPage(&c.at, "", Attempt{Online: c.online}))).Query()
		if got := strings.Join([]string{query.Get("scope"), query.Get("prompt"), query.Get("access_type")}, ","); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
