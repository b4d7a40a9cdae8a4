package setup

import (
	"fmt"
	"io"
	"strings"
)

const (
	defaultRegistryPort = 8081
	// registryPortStep lies between the nodes of one host. With a step of 1, the fifth would get the first console's port.
	registryPortStep = 100
)

const registryLogin = `basic.auth.credentials.source=USER_INFO
basic.auth.user.info={user}:{password}
schema.registry.ssl.truststore.type=PEM
schema.registry.ssl.truststore.location={dir}/ca.pem
`

// registryProperties returns a node's lines for the schema registry, which applications reach wherever they reach the node.
func (p plan) registryProperties(m member) string {
	if m.registryPort == 0 {
		return ""
	}
	lines := "\nschema.registry.listener=" + address(bindHost(m.host), m.registryPort) + "\n"
	if p.secure {
		lines += "schema.registry.ssl.enable=true\n"
	}
	return lines
}

// registryURLs returns the value of schema.registry.url, or "" if no node has a registry.
func (p plan) registryURLs(all ...member) string {
	scheme := "http://"
	if p.secure {
		scheme = "https://"
	}
	var urls []string
	for _, m := range all {
		if m.registryPort != 0 {
			urls = append(urls, scheme+address(m.host, m.registryPort))
		}
	}
	return strings.Join(urls, ",")
}

// serializerProperties returns the lines of client.properties for the schema registry.
func (p plan) serializerProperties(password string, all ...member) string {
	urls := p.registryURLs(all...)
	if urls == "" {
		return ""
	}
	lines := "\n# For Confluent's serializers.\nschema.registry.url=" + urls + "\n"
	if p.secure {
		lines += p.fill(registryLogin, "", password)
	}
	return lines
}

func (p plan) nameRegistry(w io.Writer, all ...member) {
	if urls := p.registryURLs(all...); urls != "" {
		fmt.Fprintf(w, "The schema registry is at %s\n", urls)
	}
}
