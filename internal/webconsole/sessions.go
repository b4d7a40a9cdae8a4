package webconsole

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

// sessionCookie has the same name at all nodes of a cluster. Its value is the id of the node that keeps the session, and the token.
func (s *handler) sessionCookie(kind rest.SessionKind) string {
	if kind == rest.ByPassword {
		return "quire-session-" + url.QueryEscape(s.options.ClusterID)
	}
	return "quire-sso-" + url.QueryEscape(s.options.ClusterID)
}

// sessionKinds lists the logins that this node offers. It accepts no session of another kind from other nodes.
func (s *handler) sessionKinds(listeners []httpserver.Listener) (kinds []rest.SessionKind) {
	if httpserver.TakesPasswords(listeners) {
		kinds = append(kinds, rest.ByPassword)
	}
	if s.options.SingleSignOn != nil {
		kinds = append(kinds, rest.BySignOn)
	}
	return kinds
}

// setSession gives the browser the cookie of a new session, and removes that of the other kind.
func (s *handler) setSession(w http.ResponseWriter, r *http.Request, kind rest.SessionKind, token string) {
	for _, other := range []rest.SessionKind{rest.ByPassword, rest.BySignOn} {
		if other != kind && cookieValue(r, s.sessionCookie(other)) != "" {
			setCookie(w, r, s.sessionCookie(other), "", deleteCookie)
		}
	}
	setCookie(w, r, s.sessionCookie(kind), fmt.Sprint(s.options.NodeID, ".", token), untilBrowserCloses)
}

// askForSession is AskForSession for the session in a request's cookie. It returns the zero value if there is none.
func (s *handler) askForSession(r *http.Request, method string, kind rest.SessionKind) (auth.Principal, error) {
	node, token, _ := strings.Cut(cookieValue(r, s.sessionCookie(kind)), ".")
	if keeper, err := strconv.ParseInt(node, 10, 32); err == nil {
		return s.options.API.AskForSession(r.Context(), method, kind, int32(keeper), token)
	}
	return auth.Principal{}, nil
}

// identify returns the zero value for a request without a login.
func (s *handler) identify(r *http.Request, listeners []httpserver.Listener) (auth.Principal, error) {
	if !httpserver.NeedsLogin(listeners) {
		return auth.Principal{}, nil
	}
	for _, kind := range s.sessionKinds(listeners) {
		p, err := s.askForSession(r, http.MethodGet, kind)
		if kind == rest.BySignOn && p.Name != "" { // a local user may have got the name since, or be unknown to the session's node
			p, err = s.options.SingleSignOn.Provider.Naming().Admit(p)
		}
		if err != nil { // the user can sign in again at this node
			s.options.Log.Debug("cannot check a session of the console", "error", err)
		} else if p.Name != "" {
			return p, nil
		}
	}
	p, err := s.options.Passwords.Identify(r, listeners)
	if err != nil {
		return auth.Principal{}, rest.Errorf(http.StatusUnauthorized, "%v", err)
	}
	return p, nil
}

func (s *handler) serveSession(w http.ResponseWriter, r *http.Request, listeners []httpserver.Listener) (err error) {
	var user auth.Principal
	switch r.Method {
	case http.MethodGet:
		user, err = s.identify(r, listeners)
	case http.MethodPost:
		user, err = s.signIn(w, r, listeners)
	case http.MethodDelete:
		err = s.signOut(w, r, listeners)
	default:
		err = rest.Errorf(http.StatusMethodNotAllowed, "expected GET, POST or DELETE")
	}
	if err != nil {
		return err
	}
	session := map[string]any{
		"node": s.options.NodeID, "login": httpserver.NeedsLogin(listeners), "user": user.Name,
		"singleSignOn": s.options.SingleSignOn != nil, "passwords": httpserver.TakesPasswords(listeners),
	}
	if user.Groups.Known() != "" {
		session["groups"] = user.Groups.Names()
	}
	body, err := json.Marshal(session)
	if err == nil {
		writeJSON(w, http.StatusOK, body)
	}
	return err
}

func (s *handler) signIn(w http.ResponseWriter, r *http.Request, listeners []httpserver.Listener) (auth.Principal, error) {
	var given struct{ User, Password string }
	body, claim, err := s.readBody(w, r, httpserver.CredentialBytesMax)
	defer claim.Release()
	if err = cmp.Or(err, rest.Decode(body, &given)); err != nil {
		return auth.Principal{}, err
	}
	token, err := s.options.Passwords.Begin(r, listeners, given.User, given.Password)
	if err != nil {
		return auth.Principal{}, rest.Errorf(http.StatusUnauthorized, "%v", err)
	}
	s.setSession(w, r, rest.ByPassword, token)
	return auth.User(given.User), nil
}

// signOut removes the browser's cookies even if a session's node cannot be told.
func (s *handler) signOut(w http.ResponseWriter, r *http.Request, listeners []httpserver.Listener) (failures error) {
	for _, kind := range s.sessionKinds(listeners) {
		setCookie(w, r, s.sessionCookie(kind), "", deleteCookie)
		_, err := s.askForSession(r, http.MethodDelete, kind)
		failures = errors.Join(failures, err)
	}
	return failures
}
