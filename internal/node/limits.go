package node

import (
	"context"
	"errors"
	"math"
	"net"
	"net/netip"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/security/quota"
)

// requestMemoryShare is the fraction of the process's memory limit that large requests may take if queued.max.request.bytes is
// not set. Buffers are rounded up to a power of two, so they can occupy twice that.
const requestMemoryShare = 8

// queuedBytesMax is queued.max.request.bytes, or its default under a memory limit.
func (c *configuration) queuedBytesMax() int64 {
	configured := c.Network.QueuedBytesMax
	if limit := debug.SetMemoryLimit(-1); configured <= 0 && limit < math.MaxInt64 {
		return limit / requestMemoryShare
	}
	return configured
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
