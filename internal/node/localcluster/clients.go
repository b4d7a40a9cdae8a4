package localcluster

import "strings"

// Client holds what a client needs to connect as one user, in the terms of several libraries.
type Client struct {
	User      string `json:"user"`      // empty if the cluster has no users
	Container bool   `json:"container"` // it is for the listener of Access.ContainerHost

	Librdkafka map[string]string `json:"librdkafka"`
	Java       map[string]string `json:"java"`
	KafkaJS    map[string]any    `json:"kafkajs"`

	SchemaRegistry *RegistryClient `json:"schemaRegistry,omitempty"` // nil if the registry is off
}

// Authority returns the PEM certificate that clients must trust, or "" without TLS.
func (c *Cluster) Authority() string { return c.security.authority }

// Mechanism returns the SASL mechanism for clients: PLAIN, unless sasl.enabled.mechanisms begins with one of SCRAM's.
func (c *Cluster) Mechanism() string { return c.security.mechanism }

// Addrs returns the addresses of all nodes for clients on this machine.
func (c *Cluster) Addrs() (addrs []string) {
	for _, m := range c.members {
		addrs = append(addrs, m.client.String())
	}
	return addrs
}

// ContainerAddrs returns the addresses of all nodes for clients in containers, or nil without Access.ContainerHost.
func (c *Cluster) ContainerAddrs() (addrs []string) {
	for _, m := range c.members {
		if m.container != nil {
			addrs = append(addrs, m.container.at(c.security.ContainerHost))
		}
	}
	return addrs
}

// Clients returns the settings for each user, in the order of Access.Users, and for each listener.
func (c *Cluster) Clients() (all []Client) {
	users := c.security.Users
	if len(users) == 0 {
		users = []User{{}}
	}
	for _, u := range users {
		all = append(all, c.security.client(u, c.Addrs(), c.SchemaRegistryURLs()))
		if addrs := c.ContainerAddrs(); addrs != nil {
			inContainer := c.security.client(u, addrs, c.urlsOf(registryPrefix, c.security.ContainerHost))
			inContainer.Container = true
			all = append(all, inContainer)
		}
	}
	return all
}

func (s *security) client(u User, addrs, registryURLs []string) Client {
	servers := strings.Join(addrs, ",")
	c := Client{
		User:       u.Name,
		Librdkafka: map[string]string{"bootstrap.servers": servers, "security.protocol": s.protocol},
		Java:       map[string]string{"bootstrap.servers": servers, "security.protocol": s.protocol},
		KafkaJS:    map[string]any{"brokers": addrs},

		SchemaRegistry: s.registryClient(u, registryURLs),
	}
	if s.TLS {
		c.Librdkafka["ssl.ca.pem"] = s.authority
		c.Java["ssl.truststore.type"], c.Java["ssl.truststore.certificates"] = "PEM", s.authority
		c.KafkaJS["ssl"] = map[string]any{"ca": []string{s.authority}}
	}
	if u.Name != "" {
		c.Librdkafka["sasl.mechanism"] = s.mechanism
		c.Librdkafka["sasl.username"], c.Librdkafka["sasl.password"] = u.Name, u.Password
		c.Java["sasl.mechanism"], c.Java["sasl.jaas.config"] = s.mechanism, loginModule(s.mechanism, loginOptions(u))
		c.KafkaJS["sasl"] = map[string]string{"mechanism": strings.ToLower(s.mechanism), "username": u.Name, "password": u.Password}
	}
	return c
}
