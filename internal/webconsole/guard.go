package webconsole

import (
	"mime"
	"net/http"
	"net/url"

	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

// checkHost prevents DNS rebinding: a foreign page has neither an IP address nor a known name as its Host. keeps I2
func (s *handler) checkHost(r *http.Request) error {
	if httpserver.IsKnownHost(r, s.options.Hosts) {
		return nil
	}
	return rest.Errorf(http.StatusForbidden, "the host name %.100q is refused to prevent DNS rebinding: add it to console.allowed.hosts",
		(&url.URL{Host: r.Host}).Hostname())
}

// checkOrigin refuses API requests of other origins, reads included. For browsers that name no origin, a POST must be
// JSON, which no form can send. Other methods need a CORS preflight, which is never granted. keeps I2
func checkOrigin(r *http.Request) error {
	asChange := *r
	asChange.Method = http.MethodPost
	if err := http.NewCrossOriginProtection().Check(&asChange); err != nil {
		return rest.Errorf(http.StatusForbidden, "%v", err)
	}
	if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); r.Method == http.MethodPost && media != "application/json" {
		return rest.Errorf(http.StatusUnsupportedMediaType, "a POST needs the header Content-Type: application/json")
	}
	return nil
}

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self' '"+importMapHash()+"'; style-src 'self'; img-src 'self'; connect-src 'self'; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}
