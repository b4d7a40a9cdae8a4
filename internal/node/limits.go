package node

import (
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// budgetOf returns the memory budget of a node. One on a simulated network has its own, because waiters cannot be shared between
// bubbles of testing/synctest.
func budgetOf(o Options, queuedBytesMax int64) *memory.Budget {
	budget := memory.Process()
	if o.Dial != nil {
		budget = memory.NewBudget(budget.Limit())
	}
	if queuedBytesMax > 0 {
		return budget.WithRequests(queuedBytesMax)
	}
	return budget
}

// kafkaFetcher matches the client id with which a Kafka broker replicates.
var kafkaFetcher = lazy.Regexp(`^broker-\d+-fetcher-\d+$`)

// isNode reports whether a request comes from a node of the cluster. Without an authorizer, its client id is believed.
func (a *access) isNode(req *wire.Request) bool {
	s := req.Session()
	s.Authorizer = a.authorizer
	named := peer.IsClientID(s.ClientID) || (req.Key == kmsg.Fetch.Int16() && kafkaFetcher().MatchString(s.ClientID))
	return named && s.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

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

// socketBuffer returns a configured size, or 0 if the system would silently fix the buffer at less. Linux's maximum for that is
// often far below what a buffer reaches by itself.
func socketBuffer(bytes int, direction bufferDirection, log *slog.Logger) int {
	if bytes <= 0 {
		return bytes
	}
	text, readErr := os.ReadFile("/proc/sys/net/core/" + string(direction))
	most, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if readErr != nil || err != nil || bytes <= most { // not every system shows it
		return bytes
	}
	log.Warn("a configured socket buffer exceeds the system's maximum, so the kernel sizes it as needed",
		"bytes", bytes, "sysctl", "net.core."+string(direction), "maximum", most)
	return 0
}

// A bufferDirection names the sysctl that bounds one of a socket's buffers.
type bufferDirection string

const (
	sendBuffer    bufferDirection = "wmem_max"
	receiveBuffer bufferDirection = "rmem_max"
)
