package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/config"
)

func TestDoctorAsksTheIdentityProvider(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodPost {
			_, secret, _ := r.BasicAuth()
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"error":%q}`, map[bool]string{true: "invalid_grant", false: "invalid_client"}[secret == "right"])
			return
		}
		fmt.Fprintf(w, `{"issuer":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,"jwks_uri":%[1]q,`+
			`"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`, "http://"+r.Host+"/")
	}))
	defer provider.Close()
	for _, c := range []struct {
		key, value string
		problems   int64
		says       string
	}{
		{"user.claim", "email", 0, "answers"},
		{"issuer.url", provider.URL, 1, "but console.oidc.issuer.url is"},
		{"client.secret", "wrong", 1, "console.oidc.client.secret"},
	} {
		static := map[string]string{
			"console.oidc.issuer.url": provider.URL + "/", "console.oidc.client.id": "quire", "console.oidc.client.secret": "right",
		}
		static["console.oidc."+c.key] = c.value
		d, out := newDoctor()
		d.singleSignOn(t.Context(), config.Layers{Static: config.Complete(static)})
		if d.problems != c.problems || d.warnings != 0 || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s=%s:\n%s", c.key, c.value, out)
		}
	}
}
