package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/webconsole"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire"
)

// OpenSchemaRegistry checks a broker's console.schema.registry.* settings without contacting the registry. It returns nil if there is none.
func OpenSchemaRegistry(l config.Layers) (*serde.Registry, error) {
	return serde.NewRegistry(config.RegistryPrefix, l.SchemaRegistry())
}

// schemaRegistry returns the registry that the settings name now, or else the built-in one, or nil.
func (h *httpServers) schemaRegistry() *serde.Registry {
	return h.schemas.Use(config.RegistryPrefix, h.cfg.layers(h.broker.image()).SchemaRegistry())
}

// builtInRegistry reaches the node's schema registry under the ACLs of a session.
func (h *httpServers) builtInRegistry(session acl.Session) http.RoundTripper {
	return schemaregistry.Transport(func(ctx context.Context, r schemaregistry.Request) (schemaregistry.Response, error) {
		return h.registry.Serve(ctx, session, r), nil
	})
}

// newConsoleAPI is needed without a console too, to answer the consoles of other nodes.
func (h *httpServers) newConsoleAPI() *rest.API {
	if h.cfg.servesSchemas() {
		h.schemas.BuiltIn = h.builtInRegistry(acl.Session{})
	}
	if h.net.openID != nil {
		h.singleSignOn = &httpserver.SingleSignOn{Provider: h.net.openID, Listener: config.ConsoleListener, Audit: h.access.audit}
	}
	return rest.New(rest.Node{
		ID: h.id, ClusterID: h.clusterID, IsBroker: h.broker.registered(), Image: h.broker.image, Config: h.cfg.layers,
		Server: func() *wire.Server { return h.broker.server }, Authorizer: h.access.authorizer, Memory: h.memory, Log: h.log,
		NeedsLogin:          func() bool { return httpserver.NeedsLogin(h.consoleLogins()) },
		SingleSignOn:        h.singleSignOn,
		InterBrokerListener: h.cfg.fileLayers().InterBrokerListener(),
		Admin:               h.admin, Logs: h.logs, Replicas: h.broker.replicas, Brokers: h.broker.peers, Schemas: h.schemaRegistry,
		LogConfig: h.cfg.logConfigWith, ConsoleURL: h.advertisedConsoleURL, BuiltInRegistry: h.builtInRegistry,
		RemoteLookups: h.broker.runRemoteLookups,
	})
}

func (w *network) ownLoginListeners() (all []httpserver.Listener) {
	for _, l := range w.listeners {
		if !l.controller {
			demands := httpserver.Listener{Name: l.name, Login: l.login, InterBroker: l.name == w.cfg.fileLayers().InterBrokerListener()}
			if secure := w.tls[l.name]; secure != nil {
				current := secure.Config()
				demands.TLS, demands.Certificate = true, current.RequiresCertificate()
				if current.Server().ClientAuth != tls.NoClientCert {
					demands.Clients = current
				}
			}
			all = append(all, demands)
		} else if l.protocol != "PLAINTEXT" && !w.cfg.isBroker() {
			all = append(all, httpserver.Listener{Name: l.name, Foreign: true})
		}
	}
	return all
}

// loginListeners lists the Kafka listeners whose demands the console and the schema registry must match.
func (h *httpServers) loginListeners() []httpserver.Listener {
	all := h.net.ownLoginListeners()
	for b := range h.broker.image().Brokers() {
		for _, e := range b.Endpoints {
			if e.Protocol == metadata.ProtocolPlaintext {
				continue
			}
			if own := h.net.listenerNamed(e.Listener); own == nil || own.endpoint().Protocol != e.Protocol {
				all = append(all, httpserver.Listener{Name: fmt.Sprintf("%s of broker %d", e.Listener, b.ID), Foreign: true})
			}
		}
	}
	return all
}

func (h *httpServers) consoleLogins() []httpserver.Listener {
	return h.net.withSingleSignOn(h.loginListeners())
}

func (w *network) withSingleSignOn(listeners []httpserver.Listener) []httpserver.Listener {
	if w.openID == nil {
		return listeners
	}
	return append(listeners, httpserver.Listener{SingleSignOn: true})
}

// readSingleSignOn sets openID if the settings name a provider.
func (w *network) readSingleSignOn() (err error) {
	c := w.cfg.Console
	if c.Issuer == "" && c.ClientID == "" {
		return nil
	}
	w.openID, err = oauth.NewOpenID(oauth.OpenIDOptions{
		Issuer: c.Issuer, ClientID: c.ClientID, ClientSecret: strings.TrimSpace(c.ClientSecret),
		Scopes: c.Scopes, UserClaim: c.UserClaim, Truststore: c.Truststore,
	}, w.cfg.saslSettings(config.ConsoleListener, oauth.Name))
	return err
}

func (c *configuration) consoleConfigured() bool {
	return strings.TrimSpace(c.Console.ConfiguredListener) != ""
}

func (w *network) consoleExposure() httpserver.Exposure {
	host, _, _ := net.SplitHostPort(w.cfg.Console.Listener) // validated by its row
	return httpserver.Exposure{
		Prefix:        "console",
		Loopback:      config.IsLoopback(host),
		TLS:           w.tls[config.ConsoleListener] != nil,
		AllowInsecure: w.cfg.Console.AllowInsecure,
	}
}

// checkConsole checks the console's settings, and refuses a console.listener that is less protected than the Kafka listeners.
func (w *network) checkConsole() error {
	if err := w.readSingleSignOn(); err != nil {
		return err
	}
	registry, err := OpenSchemaRegistry(w.cfg.fileLayers())
	registry.Close()
	if err != nil || !w.cfg.consoleConfigured() {
		return err
	}
	if err := w.consoleExposure().Check(w.withSingleSignOn(w.ownLoginListeners())); err != nil {
		return &ListenerError{Key: "console.listener", Err: err}
	}
	return nil
}

// listenConsole opens console.listener. A default port that is in use does not stop the start.
// With byDefault, it opens the default address if the setting is missing.
func (h *httpServers) listenConsole(byDefault bool) error {
	address := h.cfg.Console.Listener
	wanted := byDefault || h.cfg.consoleConfigured()
	if address == "" || !wanted {
		return nil
	}
	l, err := h.net.listen("tcp", address)
	if err != nil && h.cfg.consoleConfigured() {
		return &ListenerError{Key: "console.listener", Err: err}
	} else if err != nil {
		h.log.Warn("no web console is served: set console.listener to another address, or leave it empty", "error", err)
		return nil
	}
	o := webconsole.Options{
		NodeID: h.id, API: h.consoleAPI, Listeners: h.consoleLogins, Exposure: h.net.consoleExposure(),
		ClusterID: h.clusterID, SingleSignOn: h.singleSignOn,
		TLS: h.net.httpTLS(config.ConsoleListener), Hosts: h.net.consoleHosts(), Audit: h.access.audit, Log: h.log, Memory: h.memory,
	}
	h.console = webconsole.Start(l, o)
	h.consoleURL.Store(new(h.console.URLOn(h.net.listeners[0].endpoint().Host)))
	h.run(h.consoleAPI.KeepHistory)
	h.log.Info("serving the web console", "url", h.console.URL())
	return nil
}

// advertisedConsoleURL is where a browser on another machine finds the console, or "".
func (h *httpServers) advertisedConsoleURL() string {
	if url := h.consoleURL.Load(); url != nil {
		return *url
	}
	return ""
}

func (w *network) consoleHosts() []string {
	bound, _, _ := net.SplitHostPort(w.cfg.Console.Listener) // validated by its row
	hosts := append([]string{bound}, w.cfg.Console.AllowedHosts...)
	for _, l := range w.listeners {
		hosts = append(hosts, l.endpoint().Host)
	}
	return hosts
}
