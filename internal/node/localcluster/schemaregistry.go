package localcluster

import (
	"crypto/rand"
	"strings"

	"github.com/quire-log/quire/internal/security/auth"
)

// A RegistryClient holds what a serializer needs to reach the schema registry as one user.
type RegistryClient struct {
	URLs     []string          `json:"urls"`
	User     string            `json:"user"` // empty if the registry asks for no login
	Password string            `json:"password"`
	Java     map[string]string `json:"java"`
}

// SchemaRegistryURLs returns the URLs of all nodes for serializers on this machine, whether the nodes run or not.
// It returns nil if the registry is off.
func (c *Cluster) SchemaRegistryURLs() []string { return c.urlsOf(registryPrefix, "") }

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
