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

// closedMetrics warns that a scraper on another machine needs a login.
func closedMetrics(l Layers) []string {
	if !adminFacesNetwork(l) || !closesMetricsByDefault(l) {
		return nil
	}
	return []string{"admin.listener: " + metricsAreClosed}
}

// MetricsNote says that a scraper on the node's own machine needs a login. It is "" if none does, or if CheckStatic warns of it.
func MetricsNote(l Layers) string {
	if adminFacesNetwork(l) || l.Of("admin.listener").Text == "" || !closesMetricsByDefault(l) {
		return ""
	}
	return metricsAreClosed + "."
}

const metricsAreClosed = "/metrics names topics, groups and users, so it is closed to strangers; " +
	"give Prometheus a login with admin.metrics.users=NAME:PASSWORD, or open it with admin.metrics.public=true"

// closesMetricsByDefault reports whether /metrics needs a login, and the operator has not decided about that.
func closesMetricsByDefault(l Layers) bool {
	asksForLogin := func(a ListenerAddress) bool {
		clientAuth := l.WithPrefix("ssl.", "", ListenerPrefix(a.Name))["ssl.client.auth"]
		return strings.HasPrefix(a.Protocol, "SASL") || (a.Protocol == "SSL" && strings.EqualFold(clientAuth, "required"))
	}
	isSecured := l.Static["admin.users"] != "" || l.Of("authorizer.class.name").Text != "" || anyListener(l, asksForLogin)
	isDecided := l.Of("admin.metrics.public").Source != Default || l.Static["admin.metrics.users"] != ""
	return isSecured && !isDecided
}
