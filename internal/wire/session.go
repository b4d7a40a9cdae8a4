package wire

import (
	"cmp"
	"net/netip"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire/clients"
)

// RemoteIP is the client's address. It is invalid if the connection is not TCP.
func (c *Conn) RemoteIP() netip.Addr { return c.ip }

// OnBehalfOf names the client of a request that has no connection.
func (r *Request) OnBehalfOf(p auth.Principal, host netip.Addr) { r.principal, r.host = p, host }

// Session identifies the client. Its ClientID points into the request.
func (r *Request) Session() acl.Session {
	s := acl.Session{Authorizer: r.Authorizer, Principal: cmp.Or(r.principal, auth.Anonymous), Host: r.host}
	if r.Conn != nil {
		s.Principal, s.Host = r.Conn.Identity(), r.Conn.ip
	}
	if r.ClientID != nil {
		s.ClientID = *r.ClientID
	}
	return s
}

// Client returns the sender's row in the table of clients. It may be nil, and then counts nothing.
func (r *Request) Client() *clients.Client {
	if r.Conn == nil {
		return r.Row
	}
	return r.Conn.Client
}

// Allowed authorizes an operation that the client asked for. A denial is audited.
func (r *Request) Allowed(op acl.Operation, resource acl.ResourceType, name string) bool {
	return r.Authorizer == nil || r.Session().Allowed(op, resource, name)
}

// Has is Allowed without auditing.
func (r *Request) Has(op acl.Operation, resource acl.ResourceType, name string) bool {
	return r.Authorizer == nil || r.Session().Has(op, resource, name)
}
