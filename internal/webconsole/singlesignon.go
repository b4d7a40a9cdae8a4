package webconsole

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

const (
	// returnPage is where the identity provider sends the browser back. Its script passes the query on to finishSignOn.
	returnPage = "signed-in"
	// attemptSeconds is how long a user may take at the identity provider.
	attemptSeconds = 15 * 60
)

// The names of these cookies are the same at all nodes of a cluster.
func (s *handler) signOnCookie() string  { return "quire-sso-" + url.QueryEscape(s.options.ClusterID) }
func (s *handler) attemptCookie() string { return s.signOnCookie() + "-attempt" }

func (s *handler) serveSignOn(w http.ResponseWriter, r *http.Request) error {
	// Unlike Host, it has the scheme of a proxy. checkOrigin has passed it, and the provider takes only addresses that are registered.
	origin := r.Header.Get("Origin")
	switch {
	case s.options.SingleSignOn == nil:
		return rest.Errorf(http.StatusNotFound, "node %d has no single sign-on: set console.oidc.issuer.url", s.options.NodeID)
	case r.Method != http.MethodPost && r.Method != http.MethodPut:
		return rest.Errorf(http.StatusMethodNotAllowed, "expected POST or PUT")
	case origin == "":
		return rest.Errorf(http.StatusBadRequest, "single sign-on needs the header Origin, which a browser sends")
	case r.Method == http.MethodPost:
		return s.beginSignOn(w, r, origin+"/"+returnPage)
	}
	return s.finishSignOn(w, r, origin+"/"+returnPage)
}

func (s *handler) beginSignOn(w http.ResponseWriter, r *http.Request, redirectURL string) error {
	page, a, err := s.options.SingleSignOn.Provider.Begin(r.Context(), redirectURL)
	if err != nil {
		return rest.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	body, err := json.Marshal(map[string]string{"url": page})
	if err != nil {
		return err
	}
	setCookie(w, r, s.attemptCookie(), a.State+"."+a.Nonce+"."+a.Verifier, attemptSeconds)
	writeJSON(w, http.StatusOK, body)
	return nil
}

func (s *handler) finishSignOn(w http.ResponseWriter, r *http.Request, redirectURL string) error {
	var given struct{ Query string }
	body, claim, err := s.readBody(w, r, httpserver.CredentialBytesMax)
	defer claim.Release()
	if err = cmp.Or(err, rest.Decode(body, &given)); err != nil {
		return err
	}
	query, err := url.ParseQuery(given.Query)
	if err != nil {
		return rest.Errorf(http.StatusBadRequest, "invalid query: %v", err)
	}
	var attempt oauth.Attempt
	if parts := strings.Split(cookieValue(r, s.attemptCookie()), "."); len(parts) == 3 {
		attempt = oauth.Attempt{State: parts[0], Nonce: parts[1], Verifier: parts[2]}
	}
	token, err := s.options.SingleSignOn.Finish(r, redirectURL, attempt, query)
	if err != nil {
		return rest.Errorf(http.StatusUnauthorized, "%v", err)
	}
	setCookie(w, r, s.attemptCookie(), "", deleteCookie)
	setCookie(w, r, s.signOnCookie(), fmt.Sprint(s.options.NodeID, ".", token), untilBrowserCloses)
	writeJSON(w, http.StatusOK, []byte("{}"))
	return nil
}

// askForSignOn is AskForSession for the session in a request's cookie. It returns "" if there is none.
func (s *handler) askForSignOn(r *http.Request, method string) (user string, _ error) {
	node, token, _ := strings.Cut(cookieValue(r, s.signOnCookie()), ".")
	if keeper, err := strconv.ParseInt(node, 10, 32); err == nil && s.options.SingleSignOn != nil {
		return s.options.API.AskForSession(r.Context(), method, int32(keeper), token)
	}
	return "", nil
}

// endSignOn removes the browser's cookie even if the session's node cannot be told.
func (s *handler) endSignOn(w http.ResponseWriter, r *http.Request) error {
	if s.options.SingleSignOn == nil {
		return nil
	}
	setCookie(w, r, s.signOnCookie(), "", deleteCookie)
	_, err := s.askForSignOn(r, http.MethodDelete)
	return err
}
