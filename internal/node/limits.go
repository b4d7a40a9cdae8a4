package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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
		budget = memory.NewBudget(budget.Limit)
	}
	if queuedBytesMax > 0 {
		return budget.WithRequests(queuedBytesMax)
	}
	return budget
}

// kafkaFetcher matches the client id with which a Kafka broker replicates.
var kafkaFetcher = regexp.MustCompile(`^broker-\d+-fetcher-\d+$`)

// isNode reports whether a request comes from a node of the cluster. Without an authorizer, its client id is believed.
func (a *access) isNode(req *wire.Request) bool {
	s := req.Session()
	s.Authorizer = a.authorizer
	named := peer.IsClientID(s.ClientID) || (req.Key == kmsg.Fetch.Int16() && kafkaFetcher.MatchString(s.ClientID))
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
	limits.ThrottleIP, limits.PerIPOverrides = quotas.Connect, w.resolveOverrides(cfg.PerIPOverrides)
	for _, l := range w.listeners {
		if l.controller {
			limits.Exempt = append(limits.Exempt, l.name)
		}
	}
	if len(w.listeners)-len(limits.Exempt) > 1 { // as in Kafka, the inter-broker listener is exempt unless it is the only one
		limits.Exempt = append(limits.Exempt, cfg.layers.InterBrokerListener())
	}
	for _, server := range w.servers {
		server.SetConnectionLimits(limits)
	}
}

// resolveTimeout limits the name lookups for max.connections.per.ip.overrides.
const resolveTimeout = 2 * time.Second

// resolveOverrides parses a validated list of host:count.
func (w *network) resolveOverrides(list string) map[netip.Addr]int {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	overrides := map[netip.Addr]int{}
	for _, item := range splitList(list) {
		colon := strings.LastIndexByte(item, ':')
		count, badCount := strconv.Atoi(strings.TrimSpace(item[colon+1:]))
		addresses, badHost := net.DefaultResolver.LookupNetIP(ctx, "ip", strings.Trim(item[:max(colon, 0)], "[] "))
		if err := errors.Join(badCount, badHost); err != nil {
			w.log.Error("ignoring an entry of max.connections.per.ip.overrides", "entry", item, "error", err)
			continue
		}
		for _, a := range addresses {
			overrides[a.Unmap()] = count
		}
	}
	return overrides
}
