package httpserver

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"time"

	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/auth/oauth"
)

// SingleSignOn keeps the sessions that began on this node by OpenID Connect. It keeps none of the provider's tokens.
type SingleSignOn struct {
	Provider *oauth.OpenID
	Listener string // its name in the audit log
	Audit    *audit.Log

	sessions sessions
}

// Finish is that of the provider. It returns the token of a new session.
func (s *SingleSignOn) Finish(r *http.Request, redirectURL string, a oauth.Attempt, query url.Values) (token string, _ error) {
	user, expires, err := s.Provider.Finish(r.Context(), redirectURL, a, query)
	s.Audit.Login(s.Listener, RemoteAddress(r), "OIDC", user, err)
	if err != nil {
		return "", err
	}
	token = rand.Text()
	s.sessions.begin(token, session{user: user, expires: time.Now().Add(min(time.Until(expires), sessionLifeMax))})
	return token, nil
}

// User returns "" for the token of no valid session.
func (s *SingleSignOn) User(token string) string { return s.sessions.user(token, nil) }

// End ends a session, if there is one.
func (s *SingleSignOn) End(token string) { s.sessions.end(token) }
