package httprecords

import (
	"net/http"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/httpserver"
)

// admitOrigin refuses the requests of web pages that are not allowed. The listener has no page of its own, so every origin is
// another one. keeps I5
func (s *Server) admitOrigin(response http.Header, r *http.Request) error {
	origin := r.Header.Get("Origin")
	isListed := func(allowed string) bool { return strings.EqualFold(strings.TrimSuffix(allowed, "/"), origin) }
	response.Set("Vary", "Origin")
	switch site := r.Header.Get("Sec-Fetch-Site"); {
	case origin == "" && (site == "cross-site" || site == "same-site"): // as for an image or a script
		return failf(http.StatusForbidden, "the request comes from a web page that does not name its origin")
	case origin == "":
		return nil
	case slices.ContainsFunc(s.o.Origins, isListed):
		response.Set("Access-Control-Allow-Origin", origin)
		response.Set("Access-Control-Allow-Credentials", "true")
	default:
		return failf(http.StatusForbidden, "web pages of %.200q may not use this listener: add it to http.allowed.origins", origin)
	}
	response.Set("Access-Control-Expose-Headers", cursorHeader+", "+moreHeader+", Retry-After")
	return nil
}

// answerPreflight follows admitOrigin. A browser sends it without a login.
func answerPreflight(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Methods", "GET, POST")
	w.Header().Set("Access-Control-Allow-Headers", r.Header.Get("Access-Control-Request-Headers"))
	w.Header().Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
}

// checkHost is for a listener without a login. A page that has pointed its own host name at the listener sends no Origin with a GET.
// It does with a POST, so a webhook may come by any name. keeps I5
func (c *call) checkHost() error {
	if c.r.Method == http.MethodPost || httpserver.IsKnownHost(c.r, c.o.Hosts) {
		return nil
	}
	return failf(http.StatusForbidden, "the host name %.100q is refused to prevent DNS rebinding: add it to http.allowed.hosts", c.r.Host)
}
