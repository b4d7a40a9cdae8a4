package api

import (
	"context"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire"
)

// privateAPI returns the row of a private API whose handler checks the permissions of package routeacl.
func (n *Node) privateAPI(key int16, handle wire.Handler) wire.API {
	if n.Authorizer != nil {
		handle = n.authorized(byHandler("The permission of the route"), handle)
	}
	return wire.API{Key: key, Handle: handle}
}

// Link returns the API by which other brokers check that they reach this one. It shows nothing, so it needs no permission.
func Link() wire.API {
	return wire.API{Key: private.LinkKey, Quick: true, Handle: func(context.Context, *wire.Request) wire.Response {
		return wire.Reply(&private.Message{APIKey: private.LinkKey})
	}}
}
