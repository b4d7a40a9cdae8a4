package webconsole

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"

	"github.com/quire-log/quire/internal/webconsole/rest"
)

func (s *Server) serveAPI(w http.ResponseWriter, r *http.Request) error {
	listeners := s.options.Listeners()
	if err := cmp.Or(checkOrigin(r), s.closed(listeners)); err != nil {
		return err
	}
	caller, err := s.caller(r, listeners)
	switch {
	case err != nil:
		return err
	case r.URL.Path == rest.Prefix+"/session":
		return s.serveSession(w, r, listeners, caller)
	case caller.User == "" && NeedsLogin(listeners):
		return rest.Errorf(http.StatusUnauthorized, "sign in, or send a Kafka user and password by HTTP Basic authentication")
	}
	body, err := readBody(w, r, rest.BodyBytesMax)
	if err != nil {
		return err
	}
	status, response := s.run(r, rest.Request{Caller: caller, Method: r.Method, URL: r.URL.RequestURI(), Body: body})
	writeJSON(w, status, response)
	return nil
}

// run holds a slot only while it computes, so that a client that stalls holds none. keeps I3
func (s *Server) run(r *http.Request, request rest.Request) (status int, body []byte) {
	if err := s.slots.Acquire(r.Context(), 1); err != nil {
		return rest.Encode(err)
	}
	defer s.slots.Release(1)
	return s.options.API.Serve(r.Context(), request)
}

func (s *Server) caller(r *http.Request, listeners []Listener) (rest.Caller, error) {
	c := rest.Caller{Address: remoteAddress(r), User: s.sessions.user(s.token(r), listeners)}
	if user, password, given := r.BasicAuth(); given && c.User == "" && NeedsLogin(listeners) {
		if _, err := s.login(r, listeners, user, password); err != nil {
			return c, err
		}
		c.User = user
	}
	return c, nil
}

func (s *Server) token(r *http.Request) string {
	if cookie, err := r.Cookie(s.cookie); err == nil {
		return cookie.Value
	}
	return ""
}

func (s *Server) serveSession(w http.ResponseWriter, r *http.Request, listeners []Listener, caller rest.Caller) error {
	cookie := &http.Cookie{
		Name: s.cookie, Path: rest.Prefix, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:"),
	}
	switch r.Method {
	case http.MethodGet:
	case http.MethodPost:
		var given struct{ User, Password string }
		body, err := readBody(w, r, credentialBytesMax)
		if err = cmp.Or(err, rest.Decode(body, &given)); err != nil {
			return err
		}
		login, err := s.login(r, listeners, given.User, given.Password)
		if err != nil {
			return err
		}
		caller.User, cookie.Value = given.User, s.sessions.begin(login)
		http.SetCookie(w, cookie)
	case http.MethodDelete:
		s.sessions.end(s.token(r))
		caller.User, cookie.MaxAge = "", -1
		http.SetCookie(w, cookie)
	default:
		return rest.Errorf(http.StatusMethodNotAllowed, "expected GET, POST or DELETE")
	}
	body, err := json.Marshal(map[string]any{"node": s.options.NodeID, "login": NeedsLogin(listeners), "user": caller.User})
	if err == nil {
		writeJSON(w, http.StatusOK, body)
	}
	return err
}

// remoteAddress is the host that ACLs see. Forwarding headers are not trusted.
func remoteAddress(r *http.Request) netip.Addr {
	a, _ := netip.ParseAddrPort(r.RemoteAddr) // always valid over TCP
	return a.Addr().Unmap()
}

func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, rest.Errorf(http.StatusRequestEntityTooLarge, "the request body exceeds %d bytes", limit)
	}
	return body, err
}

func writeJSON(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // net/http closes a connection that failed
}
