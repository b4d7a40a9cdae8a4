package serve

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
)

// Docker Swarm publishes the names of a task only once its health check has passed, and ends a task that fails it. A check that waits
// for the quorum would keep the quorum from forming. Under Compose the same check must wait, for the services that depend on a broker.
// Only the engine's name server tells the two apart.

const (
	engineNameServer = "127.0.0.11:53"
	// nameTimeout bounds a query. The engine answers for its own names at once, and forwards the others.
	nameTimeout = 2 * time.Second
	// publishTimeout covers several intervals of the image's health check.
	publishTimeout = 30 * time.Second
)

var (
	usesEngineNames = lazy.Regexp(`(?m)^nameserver\s+127\.0\.0\.11\s*$`)
	// taskName matches SERVICE.SLOT.TASK_ID.NETWORK.
	taskName = lazy.Regexp(`^[^.]+\.[^.]+\.[0-9a-z]{25}\.`)
)

// inSwarm reports whether the container is a task of Docker Swarm.
func inSwarm(root string) bool {
	resolvers, err := os.ReadFile(filepath.Join(root, "/etc/resolv.conf"))
	if err != nil || !usesEngineNames().Match(resolvers) {
		return false
	}
	host, hostErr := os.Hostname()
	addresses, err := net.InterfaceAddrs()
	if hostErr != nil || err != nil {
		return false
	}
	var own []netip.Addr
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && !p.Addr().IsLoopback() {
			own = append(own, p.Addr())
		}
	}
	return len(own) > 0 && isTask(engineNameServer, host, own)
}

// isTask reports whether a name server withholds a container's host name, or knows its address by the name of a task.
func isTask(server, host string, own []netip.Addr) bool {
	for _, answer := range askNameServer(server, host+".", dnsmessage.TypeA) {
		a, ok := answer.Body.(*dnsmessage.AResource)
		if !ok || !slices.Contains(own, netip.AddrFrom4(a.A)) {
			continue
		}
		reverse := fmt.Sprintf("%d.%d.%d.%d.in-addr.arpa.", a.A[3], a.A[2], a.A[1], a.A[0])
		return slices.ContainsFunc(askNameServer(server, reverse, dnsmessage.TypePTR), func(r dnsmessage.Resource) bool {
			name, ok := r.Body.(*dnsmessage.PTRResource)
			return ok && taskName().MatchString(name.PTR.String())
		})
	}
	return true
}

// askNameServer returns the answers to one query. net.Resolver would find the container in /etc/hosts instead.
// A failure counts as no answer, because the engine drops a query for an unknown name if it cannot forward it.
func askNameServer(server, name string, kind dnsmessage.Type) []dnsmessage.Resource {
	question, err := dnsmessage.NewName(name)
	if err != nil {
		return nil
	}
	message := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: question, Type: kind, Class: dnsmessage.ClassINET}}}
	query, err := message.Pack()
	if err != nil {
		return nil
	}
	conn, err := net.Dial("udp", server)
	if err != nil {
		return nil
	}
	defer conn.Close()
	if _, err := conn.Write(query); err != nil || conn.SetReadDeadline(time.Now().Add(nameTimeout)) != nil {
		return nil
	}
	response := make([]byte, 512) // the most that UDP carries without EDNS
	if n, err := conn.Read(response); err != nil || message.Unpack(response[:n]) != nil {
		return nil
	}
	return message.Answers
}

// awaitListenerHosts waits until Swarm has published the names that the node binds. The node reports one that stays unknown.
func awaitListenerHosts(root string, properties map[string]string, log *slog.Logger) {
	listeners, _ := config.Listeners(config.Complete(properties), "listeners") // validated before
	listeners = slices.DeleteFunc(listeners, func(a config.ListenerAddress) bool { return a.Host == "" || net.ParseIP(a.Host) != nil })
	unknown := func(a config.ListenerAddress) bool {
		_, err := net.LookupHost(a.Host)
		return err != nil
	}
	if len(listeners) == 0 || !inSwarm(root) || !slices.ContainsFunc(listeners, unknown) {
		return
	}
	log.Info("waiting for Docker Swarm to publish the host names of the listeners")
	client.Retry{Every: pollInterval, Until: time.Now().Add(publishTimeout)}.Poll(context.Background(), func() bool {
		return !slices.ContainsFunc(listeners, unknown)
	})
}
