package webconsole

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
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
	// attemptsMax is how many logins a browser can have in progress. Each has its own cookie, so that tabs do not disturb each other.
	attemptsMax = 8
)

// attemptPrefix begins the names of the attempts' cookies, at all nodes of a cluster.
func (s *handler) attemptPrefix() string { return s.sessionCookie(rest.BySignOn) + "-attempt-" }

// cookiesBeginning returns the oldest first, as browsers send them.
func cookiesBeginning(r *http.Request, prefix string) []*http.Cookie {
	return slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, prefix) })
}

func (s *handler) keepAttempt(w http.ResponseWriter, r *http.Request, a oauth.Attempt) {
	earlier := cookiesBeginning(r, s.attemptPrefix())
	for _, c := range earlier[:max(0, len(earlier)+1-attemptsMax)] {
		setCookie(w, r, c.Name, "", deleteCookie)
	}
	secrets := a.State + "." + a.Nonce + "." + a.Verifier
	setCookie(w, r, s.attemptPrefix()+a.State, secrets+"."+strconv.FormatBool(a.Online), attemptSeconds)
}

// takeAttempt removes the attempt with a state from the browser. It returns the zero value if there is none.
func (s *handler) takeAttempt(w http.ResponseWriter, r *http.Request, state string) oauth.Attempt {
	for _, c := range cookiesBeginning(r, s.attemptPrefix()) {
		if parts := strings.Split(c.Value, "."); len(parts) == 4 && parts[0] == state {
			setCookie(w, r, c.Name, "", deleteCookie)
			return oauth.Attempt{State: state, Nonce: parts[1], Verifier: parts[2], Online: parts[3] == "true"}
		}
	}
	return oauth.Attempt{}
}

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
		return s.beginSignOn(w, r, origin+"/"+returnPage, oauth.NewAttempt())
	}
	return s.finishSignOn(w, r, origin+"/"+returnPage)
}

func (s *handler) beginSignOn(w http.ResponseWriter, r *http.Request, redirectURL string, a oauth.Attempt) error {
	page, err := s.options.SingleSignOn.Begin(r, redirectURL, a)
	if err != nil {
		return rest.Errorf(http.StatusServiceUnavailable, "%v", err)
	}
	body, err := json.Marshal(map[string]string{"url": page})
	if err != nil {
		return err
	}
	s.keepAttempt(w, r, a)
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
	attempt := s.takeAttempt(w, r, query.Get("state"))
	if s.options.SingleSignOn.Provider.MayRetryOnline(attempt, query) {
		retry := oauth.NewAttempt()
		retry.Online = true
		return s.beginSignOn(w, r, redirectURL, retry)
	}
	token, err := s.options.SingleSignOn.Finish(r, redirectURL, attempt, query)
	if err != nil {
		return rest.Errorf(http.StatusUnauthorized, "%v", err)
	}
	s.setSession(w, r, rest.BySignOn, token)
	writeJSON(w, http.StatusOK, []byte("{}"))
	return nil
}
