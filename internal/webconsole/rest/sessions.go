package rest

import (
	"context"
	"encoding/json"
	"net/http"
)

// sessionURL is not a route, so only another node can ask for it. The request's body is the token of a session.
const sessionURL = "session"

// AskForSession sends a GET or a DELETE to the node that keeps a session of single sign-on. It returns the session's user, or "" if it
// has ended.
func (a *API) AskForSession(ctx context.Context, method string, keeper int32, token string) (user string, _ error) {
	r := Request{Method: method, URL: sessionURL, Body: []byte(token)}
	if keeper == a.node.ID {
		return a.serveSession(r), nil
	}
	if b := a.node.Image().Broker(keeper); b == nil || b.Fenced {
		return "", unavailable("node %d keeps this session, and is not a running broker", keeper)
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	body, err := a.relay(ctx, keeper, r)
	if err == nil {
		err = json.Unmarshal(body, &user)
	}
	return user, err
}

func (a *API) serveSession(r Request) (user string) {
	sessions, token := a.node.SingleSignOn, string(r.Body)
	if sessions == nil {
		return ""
	}
	if r.Method == http.MethodDelete {
		sessions.End(token)
	}
	return sessions.User(token)
}

func (a *API) serveRelayedSession(r Request) (status int, body []byte) {
	body, err := json.Marshal(a.serveSession(r))
	if err != nil {
		return Encode(err)
	}
	return http.StatusOK, body
}
