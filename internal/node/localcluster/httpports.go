package localcluster

import (
	"net"
	"strconv"
	"strings"
)

// The prefixes of the settings of the HTTP listeners that applications use.
const registryPrefix, recordsPrefix = "schema.registry", "http"

// prepareHTTP gives one of a node's HTTP listeners a port that survives a restart, unless the caller's settings choose one or
// turn it off. It serves whoever the Kafka listeners serve. keeps I1, I4
func (c *Cluster) prepareHTTP(prefix string, byDefault bool, firstPort, index int, properties map[string]string) (err error) {
	address, given := properties[prefix+".listener"]
	if (!given && !byDefault) || (given && strings.TrimSpace(address) == "") {
		return nil
	}
	if _, set := properties[prefix+".ssl.enable"]; !set && c.security.TLS {
		properties[prefix+".ssl.enable"] = "true"
	}
	if given && address != loopback+":0" {
		return nil
	}
	host, number := loopback, 0
	if container := c.members[index].container; container != nil && !given {
		host = container.host
	}
	if firstPort > 0 {
		number = firstPort + index
	}
	p, err := c.bind(host, number)
	if err != nil && number != 0 {
		p, err = c.bind(host, 0)
	}
	if err != nil {
		return err
	}
	properties[prefix+".listener"] = p.String()
	return nil
}

// HTTPURLs returns the URLs at which the nodes write and read records, whether they run or not. It returns nil without http.listener.
func (c *Cluster) HTTPURLs() []string { return c.urlsOf(recordsPrefix, "") }

// urlsOf names the nodes by a host, or by the address that they bind if that is "".
func (c *Cluster) urlsOf(prefix, host string) (urls []string) {
	for _, m := range c.members {
		bound, port, err := net.SplitHostPort(strings.TrimSpace(m.options.Properties[prefix+".listener"]))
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
		if secure, err := strconv.ParseBool(m.options.Properties[prefix+".ssl.enable"]); err == nil && secure {
			scheme = "https://"
		}
		urls = append(urls, scheme+net.JoinHostPort(bound, port))
	}
	return urls
}
