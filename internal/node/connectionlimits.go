package node

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/security/quota"
)

// limitConnections applies the connection limits of an image to all servers.
func (w *network) limitConnections(img *metadata.Image, quotas *quota.Manager) {
	cfg := w.cfg.dynamic(img)
	var names []string
	for _, l := range w.listeners {
		names = append(names, l.name)
	}
	limits := settings.ConnectionLimits(cfg.layers, names)
	limits.ThrottleIP = quotas.Connect
	for _, l := range w.listeners {
		if l.controller {
			limits.Exempt = append(limits.Exempt, l.name)
		}
	}
	if len(w.listeners)-len(limits.Exempt) > 1 { // as in Kafka, the inter-broker listener is exempt unless it is the only one
		limits.Exempt = append(limits.Exempt, cfg.layers.InterBrokerListener())
	}
	overridden, counts := w.parseOverrides(cfg.PerIPOverrides)
	throttled, servers := quota.Hosts(img), slices.Clone(w.servers)
	w.hosts.follow(w.process, slices.Concat(overridden, throttled), func(addresses map[string][]netip.Addr) {
		quotas.SetHosts(throttled, addresses)
		limits.PerIPOverrides = map[netip.Addr]int{}
		for i, host := range overridden {
			for _, a := range addresses[host] {
				limits.PerIPOverrides[a.Unmap()] = counts[i]
			}
		}
		for _, server := range servers {
			server.SetConnectionLimits(limits)
		}
	})
}

// parseOverrides parses a validated list of host:count.
func (w *network) parseOverrides(list string) (hosts []string, counts []int) {
	for _, item := range splitList(list) {
		colon := strings.LastIndexByte(item, ':')
		count, err := strconv.Atoi(strings.TrimSpace(item[colon+1:]))
		if err != nil {
			w.log.Error("ignoring an entry of max.connections.per.ip.overrides", "entry", item, "error", err)
			continue
		}
		hosts = append(hosts, strings.Trim(item[:max(colon, 0)], "[] "))
		counts = append(counts, count)
	}
	return hosts, counts
}
