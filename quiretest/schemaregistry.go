package quiretest

import (
	"net/http"

	"github.com/quire-log/quire/internal/node/localcluster"
)

// SchemaRegistryURLs returns the URL of each node's schema registry, which has Confluent's API. A node keeps its URL across restarts.
// With("schema.registry.listener", "") turns the registry off, and this then returns nil.
func (c *Cluster) SchemaRegistryURLs() []string { return c.nodes.SchemaRegistryURLs() }

// ContainerSchemaRegistryURLs returns the same for the containers of [WithContainerHost].
func (c *Cluster) ContainerSchemaRegistryURLs() []string {
	c.t.Helper()
	c.ContainerAddrs()
	return c.registryClient("", true).URLs
}

// SchemaRegistryHTTPClient returns a client that reaches the schema registry as a user: it has the dialer of [OnNetwork], TLS and
// the login. An empty user stands for the first one, if there is any. It fits franz-go's sr.HTTPClient.
func (c *Cluster) SchemaRegistryHTTPClient(user string) *http.Client {
	c.t.Helper()
	login := c.registryClient(user, false)
	transport := &http.Transport{TLSClientConfig: c.TLSConfig()}
	if c.hooks.Network != nil {
		transport.DialContext = c.hooks.Network.DialContext
	}
	c.t.Cleanup(transport.CloseIdleConnections)
	if login.User == "" {
		return &http.Client{Transport: transport}
	}
	return &http.Client{Transport: basicAuth{transport, login.User, login.Password}}
}

func (c *Cluster) registryClient(user string, container bool) *localcluster.RegistryClient {
	c.t.Helper()
	if c.SchemaRegistryURLs() == nil {
		c.t.Fatal("the cluster has no schema registry, because schema.registry.listener is empty")
	}
	for _, client := range c.nodes.Clients() {
		if (user == "" || client.User == user) && client.Container == container {
			return client.SchemaRegistry
		}
	}
	c.t.Fatalf("the cluster has no user %q: add one with WithUser", user)
	return nil
}

// basicAuth adds a login to each request.
type basicAuth struct {
	next           http.RoundTripper
	user, password string
}

func (a basicAuth) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.SetBasicAuth(a.user, a.password)
	return a.next.RoundTrip(r)
}
