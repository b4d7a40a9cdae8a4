package localcluster

import (
	"crypto/rand"
	"net"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/security/auth"
)

const registryKey = "schema.registry.listener"

// A RegistryClient holds what a serializer needs to reach the schema registry as one user.
type RegistryClient struct {
	URLs     []string          `json:"urls"`
	User     string            `json:"user"` // empty if the registry asks for no login
	Password string            `json:"password"`
	Java     map[string]string `json:"java"`
}

// prepareRegistry gives a node's schema registry a port that survives a restart, unless the caller's settings choose one or
// turn it off. It serves whoever the Kafka listeners serve. keeps I1, I4
func (c *Cluster) prepareRegistry(o Options, index int, properties map[string]string) (err error) {
	address, given := properties[registryKey]
	if (!given && !o.SchemaRegistry) || (given && strings.TrimSpace(address) == "") {
		return nil
	}
	if _, set := properties["schema.registry.ssl.enable"]; !set && c.security.TLS {
		properties["schema.registry.ssl.enable"] = "true"
	}
	if given && address != loopback+":0" {
		return nil
	}
	host, number := loopback, 0
	if container := c.members[index].container; container != nil && !given {
		host = container.host
	}
	if o.SchemaRegistryPort > 0 {
		number = o.SchemaRegistryPort + index
	}
	p, err := c.bind(host, number)
	if err != nil && number != 0 {
		p, err = c.bind(host, 0)
	}
	if err != nil {
		return err
	}
	properties[registryKey] = p.String()
	return nil
}

// SchemaRegistryURLs returns the URLs of all nodes for serializers on this machine, whether the nodes run or not.
// It returns nil if the registry is off.
func (c *Cluster) SchemaRegistryURLs() []string { return c.registryURLs("") }

// registryURLs names the nodes by a host, or by the address that they bind if that is "".
func (c *Cluster) registryURLs(host string) (urls []string) {
	for _, m := range c.members {
		bound, port, err := net.SplitHostPort(strings.TrimSpace(m.options.Properties[registryKey]))
		if err != nil { // it is off
			continue
		}
		switch {
		case host != "":
			bound = host
		case bound == "" || net.ParseIP(bound).IsUnspecified():
			bound = loopback
		}
		scheme := "http://"
		if secure, err := strconv.ParseBool(m.options.Properties["schema.registry.ssl.enable"]); err == nil && secure {
			scheme = "https://"
		}
		urls = append(urls, scheme+net.JoinHostPort(bound, port))
	}
	return urls
}

// anonymousLogin returns the login of serializers in a cluster with ACLs and without users. There the registry asks for a
// password, because the listener between the nodes does. The login leads to the principal that Kafka clients have.
func anonymousLogin() User { return User{Name: auth.Anonymous.Name, Password: rand.Text()} }

// registryClient returns nil without URLs.
func (s *security) registryClient(u User, urls []string) *RegistryClient {
	if urls == nil {
		return nil
	}
	if u.Name == "" {
		u = s.anonymous
	}
	java := map[string]string{"schema.registry.url": strings.Join(urls, ",")}
	if s.TLS {
		java["schema.registry.ssl.truststore.type"], java["schema.registry.ssl.truststore.certificates"] = "PEM", s.authority
	}
	if u.Name != "" {
		java["basic.auth.credentials.source"], java["basic.auth.user.info"] = "USER_INFO", u.Name+":"+u.Password
	}
	return &RegistryClient{URLs: urls, User: u.Name, Password: u.Password, Java: java}
}
