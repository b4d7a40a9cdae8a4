package webconsole

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

func (s *handler) serveAPI(w http.ResponseWriter, r *http.Request) error {
	listeners := s.options.Listeners()
	if err := cmp.Or(checkOrigin(r), s.closed(listeners)); err != nil {
		return err
	}
	if r.URL.Path == rest.Prefix+"/session/oidc" {
		return s.serveSignOn(w, r)
	}
	caller, err := s.caller(r, listeners)
	switch {
	case err != nil:
		return err
	case r.URL.Path == rest.Prefix+"/session":
		return s.serveSession(w, r, listeners, caller)
	case caller.User == "" && httpserver.NeedsLogin(listeners):
		return rest.Errorf(http.StatusUnauthorized, "sign in, or send %s", httpserver.Ways(listeners))
	}
	body, claim, err := s.readBody(w, r, rest.BodyBytesMax)
	defer claim.Release()
	if err != nil {
		return err
	}
	var status int
	response, w, done, err := httpserver.HoldResponse(w, r, s.options.Memory, s.options.Log, func() (response []byte, size int) {
		status, response = s.run(r, rest.Request{Caller: caller, Method: r.Method, URL: r.URL.RequestURI(), Body: body})
		body = nil // only a GET runs again
		claim.Release()
		return response, len(response)
	})
	defer done()
	if err != nil && r.Method == http.MethodGet { // a change that was made must be reported
		return err
	}
	writeJSON(w, status, response)
	return nil
}

// run holds a slot only while it computes, so that a client that stalls holds none. keeps I3
func (s *handler) run(r *http.Request, request rest.Request) (status int, body []byte) {
	if err := s.slots.Acquire(r.Context(), 1); err != nil {
		return rest.Encode(err)
	}
	defer s.slots.Release(1)
	return s.options.API.Serve(r.Context(), request)
}

func (s *handler) caller(r *http.Request, listeners []httpserver.Listener) (rest.Caller, error) {
	c := rest.Caller{Address: httpserver.RemoteAddress(r), User: s.logins.User(cookieValue(r, s.cookie), listeners)}
	if c.User == "" {
		var err error
		if c.User, err = s.askForSignOn(r, http.MethodGet); err != nil { // the user can sign in again at this node
			s.options.Log.Debug("cannot check a session of single sign-on", "error", err)
		}
	}
	if c.User == "" && httpserver.NeedsLogin(listeners) {
		user, err := s.logins.Identify(r, listeners)
		if err != nil {
			return c, rest.Errorf(http.StatusUnauthorized, "%v", err)
		}
		c.User = user
	}
	return c, nil
}

func (s *handler) serveSession(w http.ResponseWriter, r *http.Request, listeners []httpserver.Listener, caller rest.Caller) error {
	switch r.Method {
	case http.MethodGet:
	case http.MethodPost:
		var given struct{ User, Password string }
		body, claim, err := s.readBody(w, r, httpserver.CredentialBytesMax)
		defer claim.Release()
		if err = cmp.Or(err, rest.Decode(body, &given)); err != nil {
			return err
		}
		token, err := s.logins.Begin(r, listeners, given.User, given.Password)
		if err != nil {
			return rest.Errorf(http.StatusUnauthorized, "%v", err)
		}
		caller.User = given.User
		setCookie(w, r, s.cookie, token, untilBrowserCloses)
	case http.MethodDelete:
		s.logins.End(cookieValue(r, s.cookie))
		caller.User = ""
		setCookie(w, r, s.cookie, "", deleteCookie)
		if err := s.endSignOn(w, r); err != nil {
			return err
		}
	default:
		return rest.Errorf(http.StatusMethodNotAllowed, "expected GET, POST or DELETE")
	}
	body, err := json.Marshal(map[string]any{
		"node": s.options.NodeID, "login": httpserver.NeedsLogin(listeners), "user": caller.User,
		"singleSignOn": s.options.SingleSignOn != nil, "passwords": httpserver.TakesPasswords(listeners),
	})
	if err == nil {
		writeJSON(w, http.StatusOK, body)
	}
	return err
}

func (s *handler) readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, memory.Claim, error) {
	body, claim, err := httpserver.ReadBody(w, r, limit, s.options.Memory, s.options.Log)
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, claim, rest.Errorf(http.StatusRequestEntityTooLarge, "the request body exceeds %d bytes", limit)
	}
	return body, claim, err
}

func writeJSON(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // net/http closes a connection that failed
}
