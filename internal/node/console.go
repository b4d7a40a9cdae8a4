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
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire"
)

// OpenSchemaRegistry checks a broker's console.schema.registry.* settings without contacting the registry. It returns nil if there is none.
func OpenSchemaRegistry(l config.Layers) (*serde.Registry, error) {
	return serde.NewRegistry(config.RegistryPrefix, l.SchemaRegistry())
}

// schemaRegistry returns the registry that the settings name now, or else the built-in one, or nil.
func (h *services) schemaRegistry() *serde.Registry {
	return h.schemas.Use(config.RegistryPrefix, h.cfg.layers(h.broker.image()).SchemaRegistry())
}

// builtInRegistry reaches the node's schema registry under the ACLs of a session.
func (h *services) builtInRegistry(session acl.Session) http.RoundTripper {
	return schemaregistry.Transport(func(ctx context.Context, r schemaregistry.Request) (schemaregistry.Response, error) {
		return h.registry.Serve(ctx, session, r), nil
	})
}

// newConsoleAPI is needed without a console too, to answer the consoles of other nodes.
func (h *services) newConsoleAPI() *rest.API {
	return rest.New(rest.Node{
		ID: h.id, ClusterID: h.clusterID, IsBroker: h.broker.isBroker(), Image: h.broker.image, Config: h.cfg.layers,
		Server: func() *wire.Server { return h.server }, Authorizer: h.access.authorizer, Memory: h.memory, Log: h.log,
		Listeners: h.consoleLogins, Passwords: h.passwords, SingleSignOn: h.singleSignOn,
		Kafka: h.kafkaCalls(h.broker.peers),
		Admin: h.admin, Logs: h.logs, Replicas: h.broker.replicas, Brokers: h.broker.peers, Schemas: h.schemaRegistry,
		LogConfig: h.cfg.logConfigWith, ConsoleURL: h.advertisedConsoleURL, BuiltInRegistry: h.builtInRegistry,
		RemoteLookups: h.broker.runRemoteLookups,
	})
}

func (w *ports) ownLoginListeners() (all []httpserver.Listener) {
	interBroker := w.cfg.fileLayers().InterBrokerListener()
	for _, l := range w.listeners {
		if !l.controller {
			demands := httpserver.Listener{Name: l.name, Login: l.login, InterBroker: l.name == interBroker}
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

// loginListeners lists the Kafka listeners whose demands the HTTP listeners must match.
func (h *services) loginListeners() []httpserver.Listener {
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

func (h *services) consoleLogins() []httpserver.Listener {
	return h.net.withSingleSignOn(h.loginListeners())
}

func (w *ports) withSingleSignOn(listeners []httpserver.Listener) []httpserver.Listener {
	if w.openID == nil {
		return listeners
	}
	return append(listeners, httpserver.Listener{SingleSignOn: true})
}

func (c *configuration) consoleConfigured() bool {
	return strings.TrimSpace(c.Console.ConfiguredListener) != ""
}

func (w *ports) consoleExposure() httpserver.Exposure {
	host, _, _ := net.SplitHostPort(w.cfg.Console.Listener) // validated by its row
	return httpserver.Exposure{
		Prefix:        "console",
		Loopback:      config.IsLoopback(host),
		TLS:           w.tls[config.ConsoleListener] != nil,
		AllowInsecure: w.cfg.Console.AllowInsecure,
	}
}

// checkConsole checks the console's settings, and refuses a console.listener that is less protected than the Kafka listeners.
func (w *ports) checkConsole() error {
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

// advertisedConsoleURL is where a browser on another machine finds the console, or "".
func (h *services) advertisedConsoleURL() string {
	if url := h.consoleURL.Load(); url != nil {
		return *url
	}
	return ""
}

// hostsOf returns the names of an HTTP listener.
func (w *ports) hostsOf(address string, allowed []string) []string {
	bound, _, _ := net.SplitHostPort(address) //nolint:errcheck // validated by its row
	hosts := append([]string{bound}, allowed...)
	for _, l := range w.listeners {
		hosts = append(hosts, l.endpoint().Host)
	}
	return hosts
}
