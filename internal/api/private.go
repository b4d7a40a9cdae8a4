package api

import "github.com/quire-log/quire/internal/wire"

// privateAPI returns the row of a private API whose handler checks the permissions of package routeacl.
func (n *Node) privateAPI(key int16, handle wire.Handler) wire.API {
	if n.Authorizer != nil {
		handle = n.authorized(byHandler("The permission of the route"), handle)
	}
	return wire.API{Key: key, Handle: handle}
}
