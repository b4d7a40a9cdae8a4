package node

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A listener is one entry of listeners with what advertised.listeners says of it.
type listener struct {
	name string // upper case
	host string // to bind; "": all addresses
	port int    // to bind; 0: any
	// advertisedHost is what clients are told; "": the machine's name if hostless, or else the address that they dialled.
	advertisedHost string
	hostless       bool // it is advertised as NAME://:PORT
	advertisedPort int
	controller     bool        // listed in controller.listener.names
	unopened       bool        // a single node's controller listener whose logins cannot be served
	dynamic        bool        // the system chooses the port
	protocol       string      // by listener.security.protocol.map
	login          *wire.Login // nil: clients need not say who they are
	bound          net.Listener
	simulated      bool // its network has no name server
}

// parseListeners takes listeners, advertised.listeners and controller.listener.names, which CheckStatic has found to be in order.
func parseListeners(static map[string]string) ([]*listener, error) {
	bound, err := config.Listeners(static, "listeners")
	if err != nil {
		return nil, err
	}
	advertised, err := config.Listeners(static, "advertised.listeners")
	if err != nil {
		return nil, err
	}
	controllers := splitList(strings.ToUpper(static["controller.listener.names"]))
	var all []*listener
	for _, a := range bound {
		l := &listener{name: a.Name, host: a.Host, port: int(a.Port), dynamic: a.Port == 0, protocol: a.Protocol, controller: slices.Contains(controllers, a.Name)}
		switch i := slices.IndexFunc(advertised, func(b config.ListenerAddress) bool { return b.Name == a.Name }); {
		case i >= 0:
			if l.advertisedPort = int(advertised[i].Port); !wildcard(advertised[i].Host) {
				l.advertisedHost = advertised[i].Host
			}
			l.hostless = advertised[i].Host == ""
		case (len(advertised) == 0 || l.controller) && !wildcard(l.host): // a controller's need not be advertised
			l.advertisedHost, l.advertisedPort = l.host, l.port
		case len(advertised) == 0:
			l.hostless = l.host == ""
		}
		all = append(all, l)
	}
	return all, nil
}

func splitList(text string) []string {
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// wildcard tells whether a host to bind means every address, which no client could dial.
func wildcard(host string) bool { return peer.IsWildcard(host) }

func (l *listener) address() string { return net.JoinHostPort(l.host, strconv.Itoa(l.port)) }

// bind takes the listener's port, unless it has it already.
func (l *listener) bind(listen func(network, address string) (net.Listener, error)) error {
	if l.bound != nil {
		return nil
	}
	nl, err := listen("tcp", l.address())
	if err != nil {
		return fmt.Errorf("listener %s: %w", l.name, err)
	}
	_, tcp := nl.(*tcpport.Listener)
	l.bound, l.simulated = nl, !tcp
	if _, port := splitAddr(nl.Addr()); port != 0 {
		l.port = int(port)
		if l.advertisedPort == 0 {
			l.advertisedPort = l.port
		}
	}
	return nil
}

// release frees the listener's port, which a later bind takes again.
func (l *listener) release() error {
	bound := l.bound
	l.bound = nil
	return bound.Close()
}

// endpoint is how the listener is registered: a host must be named there, whatever clients dial.
func (l *listener) endpoint() metadata.Endpoint {
	host := l.advertisedHost
	if host == "" {
		host, _ = l.machineName()
	}
	port := l.advertisedPort
	if port == 0 {
		port = l.port
	}
	return metadata.Endpoint{Listener: l.name, Host: host, Port: uint16(port), Protocol: int16(slices.Index(metadata.SecurityProtocols, l.protocol))}
}

// splitAddr is an address as Metadata names it.
func splitAddr(a net.Addr) (host string, port int32) {
	host, text, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String(), 0
	}
	n, _ := strconv.Atoi(text)
	return host, int32(n)
}

func itoa(n int) string { return strconv.Itoa(n) }
