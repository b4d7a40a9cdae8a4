package node

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire"
)

// httpServers are the node's admin routes, its web console and its schema registry. They answer other nodes too, so they exist
// without their listeners.
type httpServers struct {
	*shared
	broker *brokerRole

	admin     *admin.Server
	adminAddr string // empty without an admin listener

	consoleAPI *rest.API
	console    *httpserver.Server     // nil without a console listener
	consoleURL atomic.Pointer[string] // for the consoles of other nodes, which may ask before this one listens
	schemas    serde.Switch

	singleSignOn *httpserver.SingleSignOn // nil without it

	registry       *schemaregistry.Registry
	registryServer *httpserver.Server // nil without its listener
}

// create needs the broker to be loaded.
func (h *httpServers) create() {
	h.registry = h.newRegistry()
	h.admin = h.newAdmin()
	h.consoleAPI = h.newConsoleAPI()
}

// relayAPIs carry the requests of other nodes' admin routes, consoles and schema registries.
func (h *httpServers) relayAPIs() []wire.API {
	apis := append(h.registry.APIs(), h.admin.QueryAPI(), h.consoleAPI.RelayAPI())
	for i, api := range apis {
		apis[i] = asReport(api)
	}
	return apis
}

// nodeReportAPI is for the controller listeners, which open before the node has an admin server.
func (h *httpServers) nodeReportAPI() wire.API {
	return asReport(admin.NodeReportAPI(func() *admin.Server {
		if !h.ready.Load() {
			return nil
		}
		return h.admin
	}))
}

// asReport is for an API that carries the requests of an HTTP server. A panic closes only its connection, as it does there.
func asReport(api wire.API) wire.API {
	handle := api.Handle
	api.Handle = func(ctx context.Context, req *wire.Request) (resp wire.Response) {
		if err := panics.Contain(func() error { resp = handle(ctx, req); return nil }); err != nil {
			return wire.Close(err)
		}
		return resp
	}
	return api
}

// stop closes the listeners. Other nodes are still answered.
func (h *httpServers) stop() {
	h.console.Close()
	h.registryServer.Close()
	h.admin.Close()
}

func (h *httpServers) close() {
	h.schemas.Close()
	h.stop()
}

func (h *httpServers) newAdmin() *admin.Server {
	b, shares, toController := h.broker, h.broker.coordinators.shares, h.quorum.toController
	login := h.net.adminAccess
	login.OnLogin = func(client netip.Addr, user string, err error) {
		h.access.audit.Login(config.AdminListener, client, "Basic", user, err)
	}
	return admin.New(admin.Options{
		ID: h.id, IsBroker: b.registered(), Image: b.image, Ready: h.readiness, Outdated: b.outdated, Log: h.log, Memory: h.memory,
		Config: h.cfg.layers, MinISR: h.cfg.minISR, Balancer: h.cfg.balancerSettings, Durable: h.cfg.fsyncsBeforeAck,
		Logs: h.logs, Replicas: b.replicas, Tiered: b.tiered, StorageEvents: &b.events, UnreportedLosses: b.losses.Waiting,
		Scrub: b.scrubber.Stats, Load: b.balancer.Load, Strays: b.strays.List, Guards: h.loggers.guards,
		Groups: b.coordinators.groups, GroupEvents: &b.coordinators.groupEvents,
		ShareProgress: shares.groups.AllProgress, ShareStats: shares.fetches.Stats, DeadLetters: shares.letters.Stats,
		Quorum: h.quorum.Quorum, History: h.quorum.history, Brokers: b.peers,
		Controller: toController, Controllers: toController.RequestNode, Elections: toController.Elections,
		Authorizer: h.access.authorizer, Quotas: h.access.quotas, TLS: h.net.tls, Access: login, Schemas: h.registry,
		Connections: func() int { return b.server.Connections() }, Reaches: h.quorum.sensor.Reaches,
		Hears:    func(b *metadata.Broker) bool { return h.quorum.monitor.Load().Hears(b) },
		Blocking: func() map[string]string { return b.server.BlockingLimits() },
	})
}

// readiness returns why /readyz fails, or nil.
func (h *httpServers) readiness() error {
	if !h.ready.Load() {
		return errors.New("not ready")
	}
	if err := h.quorum.metadataLog.State().Load().Err; err != nil {
		return err
	}
	if !h.broker.registered() {
		return h.quorum.Problem()
	}
	return h.broker.readiness()
}

// listenAdmin opens admin.listener, if it is not empty. A default port that is in use does not stop the start, so that a
// second node runs on the same machine without configuration.
func (h *httpServers) listenAdmin() error {
	address := h.cfg.Admin.Listener
	if address == "" {
		return nil
	}
	l, err := h.net.listen("tcp", address)
	if err != nil {
		if h.cfg.Admin.ConfiguredListener != "" {
			return &ListenerError{Key: "admin.listener", Err: err}
		}
		h.log.Warn("no metrics are served: set admin.listener to another address, or leave it empty", "error", err)
		return nil
	}
	h.adminAddr = l.Addr().String()
	h.admin.Start(l)
	h.log.Info("serving metrics", "address", h.adminAddr)
	return nil
}
