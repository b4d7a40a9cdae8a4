package config

import (
	"net"
	"slices"
	"strings"
)

// adminFacesNetwork reports whether other machines can reach admin.listener.
func adminFacesNetwork(l Layers) bool {
	host, _, err := net.SplitHostPort(l.Of("admin.listener").Text)
	return err == nil && !IsLoopback(host)
}

func anyListener(l Layers, matches func(ListenerAddress) bool) bool {
	listeners, err := Listeners(l.Static, "listeners")
	return err == nil && slices.ContainsFunc(listeners, matches)
}

// AdminLacksTLS reports whether a login at admin.listener would cross the network with less encryption than one at a Kafka listener,
// although nobody has chosen that.
func (l Layers) AdminLacksTLS() bool {
	encrypts := func(a ListenerAddress) bool { return strings.HasSuffix(a.Protocol, "SSL") }
	return adminFacesNetwork(l) && l.Of("admin.ssl.enable").Source == Default && anyListener(l, encrypts)
}

func checkAdminPasswords(_ map[string]string, l Layers) error {
	if l.Static["admin.users"]+l.Static["admin.metrics.users"] == "" || !l.AdminLacksTLS() {
		return nil
	}
	return refuse(l.Of("admin.listener"), "its passwords would cross the network without the TLS of the Kafka listeners: "+
		"set admin.ssl.enable=true, or admin.ssl.enable=false behind a TLS proxy")
}

// closedMetrics warns that a scraper on another machine needs a login, until the operator has decided about that.
func closedMetrics(l Layers) []string {
	asksForLogin := func(a ListenerAddress) bool {
		clientAuth := l.WithPrefix("ssl.", "", ListenerPrefix(a.Name))["ssl.client.auth"]
		return strings.HasPrefix(a.Protocol, "SASL") || (a.Protocol == "SSL" && strings.EqualFold(clientAuth, "required"))
	}
	isSecured := l.Static["admin.users"] != "" || l.Of("authorizer.class.name").Text != "" || anyListener(l, asksForLogin)
	isDecided := l.Of("admin.metrics.public").Source != Default || l.Static["admin.metrics.users"] != ""
	if !isSecured || !adminFacesNetwork(l) || isDecided {
		return nil
	}
	return []string{"admin.listener: /metrics names topics, groups and users, so it is closed to strangers; " +
		"give Prometheus a login with admin.metrics.users=NAME:PASSWORD, or open it with admin.metrics.public=true"}
}
