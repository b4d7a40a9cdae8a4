package rest

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/quire-log/quire/internal/security/auth"
)

// A SessionKind is how a session began. It is also the URL by which another node asks for the session, and is not a route.
type SessionKind string

// The kinds of sessions.
const (
	BySignOn   SessionKind = "session"
	ByPassword SessionKind = "session-by-password"
)

// sessionURL adds the rules of single sign-on. So no node accepts a session that began under other rules, such as without its groups.
func (a *API) sessionURL(kind SessionKind) string {
	if kind == BySignOn && a.node.SingleSignOn != nil && a.node.SingleSignOn.Provider.Rules() != "" {
		return string(kind) + "?" + a.node.SingleSignOn.Provider.Rules()
	}
	return string(kind)
}

func isSessionURL(url string) bool { return strings.HasPrefix(url, string(BySignOn)) }

// AskForSession sends a GET or a DELETE to the node that keeps a session. It returns the zero value if the session has ended.
func (a *API) AskForSession(ctx context.Context, method string, kind SessionKind, keeper int32, token string) (auth.Principal, error) {
	r := Request{Method: method, URL: a.sessionURL(kind), Body: []byte(token)}
	if keeper == a.node.ID {
		return a.serveSession(ctx, r), nil
	}
	if b := a.node.Image().Broker(keeper); b == nil || b.Fenced {
		return auth.Principal{}, unavailable("node %d keeps this session, and is not a running broker", keeper)
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	var p auth.Principal
	body, err := a.relay(ctx, keeper, r)
	if err == nil {
		err = json.Unmarshal(body, sessionAnswer(r, &p))
	}
	if err != nil || p.Name == "" {
		return auth.Principal{}, err
	}
	p.Type = auth.UserType
	return p, nil
}

// sessionAnswer returns the part of a principal that answers a request. For a sign-on without rules, 0.8.0 expects only the name.
func sessionAnswer(r Request, p *auth.Principal) any {
	if r.URL == string(BySignOn) {
		return &p.Name
	}
	return p
}

// serveSession takes the token of a session in the request's body.
func (a *API) serveSession(ctx context.Context, r Request) auth.Principal {
	passwords, signOn, token := a.node.Passwords, a.node.SingleSignOn, string(r.Body)
	switch {
	case r.Method == http.MethodDelete:
		passwords.End(token)
		if signOn != nil {
			signOn.End(token)
		}
	case r.URL == a.sessionURL(ByPassword):
		return passwords.Principal(token, a.node.Listeners())
	case r.URL == a.sessionURL(BySignOn) && signOn != nil:
		return signOn.Principal(ctx, token)
	}
	return auth.Principal{}
}

func (a *API) serveRelayedSession(ctx context.Context, r Request) (status int, body []byte) {
	p := a.serveSession(ctx, r)
	body, err := json.Marshal(sessionAnswer(r, &p))
	if err != nil {
		return Encode(err)
	}
	return http.StatusOK, body
}
