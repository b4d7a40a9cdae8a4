package webconsole

import (
	"cmp"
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
	switch r.URL.Path {
	case rest.Prefix + "/session/oidc":
		return s.serveSignOn(w, r)
	case rest.Prefix + "/session":
		return s.serveSession(w, r, listeners)
	}
	user, err := s.identify(r, listeners)
	if err != nil {
		return err
	}
	if user.Name == "" && httpserver.NeedsLogin(listeners) {
		return rest.Errorf(http.StatusUnauthorized, "sign in, or send %s", httpserver.Ways(listeners))
	}
	caller := rest.Caller{User: user.Name, Groups: user.Groups, Address: httpserver.RemoteAddress(r)}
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
