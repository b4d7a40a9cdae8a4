package calls

import (
	"context"
	"fmt"
	"net/http"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/wire"
)

// A Handler serves the calls of one service. It checks the permissions of each route.
type Handler struct {
	// Serve gets the request that carries the call, for the session and the quota of its connection.
	Serve func(ctx context.Context, req *wire.Request, c Call) (status int, body []byte)
	// Refuse words an error as the service's clients expect it. If it is nil, they get its text.
	Refuse func(status int, text string) []byte
	// BytesMax bounds a call's URL and body together.
	BytesMax int
	// ForClients opens the service to calls that name no caller.
	ForClients bool
}

// A Server passes calls to their services.
type Server struct {
	Authorizer          *acl.Authorizer
	InterBrokerListener string
	Handlers            map[Service]Handler
}

// APIs returns the rows for a broker listener.
func (s Server) APIs() []wire.API {
	rows := []wire.API{s.row(private.AdminKey, decode)}
	for key, read := range formerDecoders {
		rows = append(rows, s.row(key, read))
	}
	return rows
}

func (s Server) row(key int16, read func([]byte) (Call, error)) wire.API {
	return wire.API{Key: key, Handle: func(ctx context.Context, req *wire.Request) wire.Response {
		req.Authorizer = s.Authorizer
		c, unreadable := read(req.Body)
		h := s.Handlers[c.Service]
		status, refusal := s.check(req, h, c, unreadable)
		switch {
		case refusal == "":
			req.Waits()
			return wire.Reply(private.AdminResponse(h.Serve(ctx, req, c)))
		case h.Refuse != nil:
			return wire.Reply(private.AdminResponse(status, h.Refuse(status, refusal)))
		}
		return wire.Reply(private.AdminResponse(status, []byte(refusal)))
	}}
}

// check returns why a call is refused, or "". keeps I1, I2
func (s Server) check(req *wire.Request, h Handler, c Call, unreadable error) (status int, refusal string) {
	switch {
	case (c.For != nil || !h.ForClients) && !s.isFromNode(req):
		return http.StatusForbidden, "a relayed request needs the inter-broker listener, and CLUSTER_ACTION and ALTER on the cluster: " +
			"add the nodes to super.users"
	case unreadable != nil:
		return http.StatusBadRequest, fmt.Sprintf("the request cannot be read: %v", unreadable)
	case c.For == nil && !h.ForClients:
		return http.StatusBadRequest, "the relayed request names no caller"
	case len(c.URL)+len(c.Body) > h.BytesMax:
		return http.StatusRequestEntityTooLarge, fmt.Sprintf("the request exceeds %d bytes", h.BytesMax)
	}
	return 0, ""
}

func (s Server) isFromNode(req *wire.Request) bool {
	return req.Conn.Listener() == s.InterBrokerListener && routeacl.Relay.Check(req.Session(), routeacl.Subject{}) == nil
}
