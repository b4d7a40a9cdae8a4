package oauth

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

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
		flow, _, err := p.discover(t.Context(), "")
		must.Succeed(t, err)
		must.Get(p.redeem(t.Context(), flow, "code", "verifier"))
	}
}
