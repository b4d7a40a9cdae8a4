package node

import (
	"context"
	"sync"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/webconsole"
)

// httpListeners are the node's open HTTP listeners. Each is zero if the node does not have it.
type httpListeners struct {
	adminAddr                  string
	registry, records, console *httpserver.Server
}

// listen opens the broker listeners and the HTTP listeners.
func (h *services) listen(consoleByDefault bool) (l httpListeners, err error) {
	if l.adminAddr, err = h.listenAdmin(); err != nil {
		return l, err
	}
	if err := h.broker.serve(h.server); err != nil {
		return l, err
	}
	if l.registry, err = h.listenRegistry(); err != nil {
		return l, err
	}
	if l.records, err = h.listenHTTP(); err != nil {
		return l, err
	}
	l.console, err = h.listenConsole(consoleByDefault) // last, so that its default port yields to a listener
	return l, err
}

// closeFirst closes an HTTP listener in the first pass of any stop. Other nodes are still answered during the hand-over.
func (h *services) closeFirst(closeListener func()) {
	once := sync.OnceFunc(closeListener)
	h.add(part{interrupt: once, handOver: func(context.Context) error {
		once()
		return nil
	}})
}

// listenAdmin opens admin.listener, if it is not empty. A default port that is in use does not stop the start, so that a
// second node runs on the same machine without configuration.
func (h *services) listenAdmin() (string, error) {
	address := h.cfg.Admin.Listener
	if address == "" {
		return "", nil
	}
	l, err := h.net.listenHTTP("tcp", address)
	if err != nil {
		if h.cfg.Admin.ConfiguredListener != "" {
			return "", &ListenerError{Key: "admin.listener", Err: err}
		}
		h.log.Warn("no metrics are served: set admin.listener to another address, or leave it empty", "error", err)
		return "", nil
	}
	bound := l.Addr().String()
	h.admin.Start(l)
	h.closeFirst(h.admin.Close)
	h.log.Info("serving metrics", "address", bound)
	return bound, nil
}

// listenRegistry opens schema.registry.listener, if it is set.
func (h *services) listenRegistry() (*httpserver.Server, error) {
	h.run(h.registry.Refresh)
	h.run(h.registry.CountSamples)
	if !h.cfg.servesSchemas() {
		return nil, nil
	}
	l, err := h.net.listenHTTP("tcp", h.cfg.SchemaRegistry.Listener)
	if err != nil {
		return nil, &ListenerError{Key: "schema.registry.listener", Err: err}
	}
	server := h.registry.Listen(l, schemaregistry.ListenerOptions{
		Listeners: h.loginListeners, Exposure: h.net.registryExposure(), TLS: h.net.httpTLS(config.SchemaRegistryListener),
	})
	h.closeFirst(server.Close)
	h.log.Info("serving the schema registry", "url", server.URL())
	return server, nil
}

// listenConsole opens console.listener. A default port that is in use does not stop the start.
// With byDefault, it opens the default address if the setting is missing.
func (h *services) listenConsole(byDefault bool) (*httpserver.Server, error) {
	address := h.cfg.Console.Listener
	wanted := byDefault || h.cfg.consoleConfigured()
	if address == "" || !wanted {
		return nil, nil
	}
	l, err := h.net.listenHTTP("tcp", address)
	if err != nil && h.cfg.consoleConfigured() {
		return nil, &ListenerError{Key: "console.listener", Err: err}
	} else if err != nil {
		h.log.Warn("no web console is served: set console.listener to another address, or leave it empty", "error", err)
		return nil, nil
	}
	o := webconsole.Options{
		NodeID: h.id, API: h.consoleAPI, Listeners: h.consoleLogins, Exposure: h.net.consoleExposure(),
		ClusterID: h.clusterID, Passwords: h.passwords, SingleSignOn: h.singleSignOn,
		TLS: h.net.httpTLS(config.ConsoleListener), Hosts: h.net.hostsOf(address, h.cfg.Console.AllowedHosts), Log: h.log, Memory: h.memory,
	}
	server := webconsole.Start(l, o)
	h.closeFirst(server.Close)
	h.consoleURL.Store(new(server.URLOn(h.net.listeners[0].endpoint().Host)))
	h.run(h.consoleAPI.KeepHistory)
	h.log.Info("serving the web console", "url", server.URL())
	return server, nil
}
