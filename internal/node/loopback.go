package node

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/config"
)

const loopbackWarningsMax = 16

// loopbackWarnings reports remote clients that are given a loopback address, once each.
type loopbackWarnings struct {
	mu   lock.Mutex
	seen []netip.Addr
}

func (w *loopbackWarnings) check(log *slog.Logger, l *listener, client netip.Addr, dialed net.Addr) {
	if !client.IsValid() || client.IsLoopback() || !config.IsLoopback(l.advertisedHost) || !w.first(client) {
		return
	}
	routes, _ := os.ReadFile("/proc/net/route") // without it, a gateway is warned about too
	if own, _ := splitAddr(dialed); own == client.String() || isGateway(string(routes), client) {
		return
	}
	log.Warn("a remote client was given a loopback address, which it cannot reach unless that port is forwarded; "+
		"connect it to another listener, or set advertised.listeners (KAFKA_ADVERTISED_LISTENERS) to an address that it can reach",
		"client", client, "listener", l.name, "advertised", net.JoinHostPort(l.advertisedHost, itoa(l.advertisedPort)))
}

func (w *loopbackWarnings) first(client netip.Addr) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.seen) == loopbackWarningsMax || slices.Contains(w.seen, client) {
		return false
	}
	w.seen = append(w.seen, client)
	return true
}

// isGateway looks for an address in Linux's routing table. Connections to a container's published ports come from its gateway.
func isGateway(routes string, a netip.Addr) bool {
	for line := range strings.Lines(routes) {
		if f := strings.Fields(line); a.Is4() && len(f) > 2 && f[2] == fmt.Sprintf("%08X", binary.NativeEndian.Uint32(a.AsSlice())) {
			return true
		}
	}
	return false
}
