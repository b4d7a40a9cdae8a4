package quiretest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/node/localcluster"
)

// WithUser adds a user who can log in with PLAIN or SCRAM. Every client must then log in. It is for [StartCluster].
func WithUser(name, password string) Option {
	return func(o *quire.Options) {
		o.TestHooks.Access.Users = append(o.TestHooks.Access.Users, localcluster.User{Name: name, Password: password})
	}
}

// WithTLS makes clients use TLS, with a certificate authority that exists only for this cluster. It is for [StartCluster].
func WithTLS() Option {
	return func(o *quire.Options) { o.TestHooks.Access.TLS = true }
}

// An ACL allows or denies operations on each resource that it names.
type ACL struct {
	// User is a name of [WithUser] or [WithApply], or "*" for all. Without users, every client is ANONYMOUS.
	User string
	// Operations are Kafka's, such as "read", "write" and "all". "producer" and "consumer" stand for what such a client needs.
	Operations []string
	// Topic, Group and TransactionalID are each a name, or "*" for all.
	Topic           string
	Group           string
	TransactionalID string
	Cluster         bool
	// Prefix makes the names match the start of a name.
	Prefix bool
	Deny   bool
}

// WithACLs turns the authorizer on, so that clients may do only what these ACLs allow. It is for [StartCluster].
func WithACLs(acls ...ACL) Option {
	return func(o *quire.Options) {
		all := append([]localcluster.ACL{}, o.TestHooks.Access.ACLs...) // not nil, also without an ACL
		for _, acl := range acls {
			all = append(all, localcluster.ACL(acl))
		}
		o.TestHooks.Access.ACLs = all
	}
}

// WithContainerHost gives each node a second listener, for clients that reach this machine by a name such as host.docker.internal.
// Unless host is an address of this machine, that listener and the schema registry are open on all its addresses.
// It is for [StartCluster].
func WithContainerHost(host string) Option {
	return func(o *quire.Options) { o.TestHooks.Access.ContainerHost = host }
}

// ContainerAddrs returns the bootstrap addresses of [WithContainerHost].
func (c *Cluster) ContainerAddrs() []string {
	c.t.Helper()
	addrs := c.nodes.ContainerAddrs()
	if addrs == nil {
		c.t.Fatal("the cluster has no listener for containers: start it with WithContainerHost")
	}
	return addrs
}

// CACertificate returns the PEM certificate that clients must trust, or "" without [WithTLS].
func (c *Cluster) CACertificate() string { return c.nodes.Authority() }

// TLSConfig returns a client's TLS configuration, or nil without [WithTLS].
func (c *Cluster) TLSConfig() *tls.Config {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(c.CACertificate())) {
		return nil
	}
	return &tls.Config{RootCAs: roots, ServerName: "localhost"}
}

// ClientOptions returns what a franz-go client needs to connect as a user, followed by more: the addresses, the dialer of
// [OnNetwork], TLS and the login. An empty user stands for the first one, if there is any.
func (c *Cluster) ClientOptions(user string, more ...kgo.Opt) []kgo.Opt {
	c.t.Helper()
	opts := []kgo.Opt{kgo.SeedBrokers(c.Addrs()...)}
	switch network, secure := c.hooks.Network, c.TLSConfig(); {
	case network != nil && secure != nil:
		opts = append(opts, kgo.Dialer(func(ctx context.Context, kind, address string) (net.Conn, error) {
			conn, err := network.DialContext(ctx, kind, address)
			if err != nil {
				return nil, err
			}
			return tls.Client(conn, secure), nil
		}))
	case network != nil:
		opts = append(opts, kgo.Dialer(network.DialContext))
	case secure != nil:
		opts = append(opts, kgo.DialTLSConfig(secure))
	}
	users := c.hooks.Access.Users
	if i := slices.IndexFunc(users, func(u localcluster.User) bool { return user == "" || u.Name == user }); i >= 0 {
		opts = append(opts, kgo.SASL(login(c.nodes.Mechanism(), users[i])))
	} else if user != "" {
		c.t.Fatalf("the cluster has no user %q: add one with WithUser", user)
	}
	return append(opts, more...)
}

func login(mechanism string, u localcluster.User) sasl.Mechanism {
	switch withScram := (scram.Auth{User: u.Name, Pass: u.Password}); mechanism {
	case "SCRAM-SHA-256":
		return withScram.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return withScram.AsSha512Mechanism()
	}
	return plain.Auth{User: u.Name, Pass: u.Password}.AsMechanism()
}
