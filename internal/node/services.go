package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

// services are what a node answers requests with: the server of Kafka's APIs, the admin routes, the web console and the schema registry.
// They call each other, and answer other nodes too, so they all exist whichever listeners the node has.
type services struct {
	*member
	broker *brokerRole

	server *wire.Server
	served []wire.API // Kafka's APIs, as the broker listeners serve them
	own    ownListener

	admin    *admin.Server
	registry *schemaregistry.Registry

	consoleAPI   *rest.API
	consoleURL   atomic.Pointer[string] // for the consoles of other nodes, which may ask before this one listens
	schemas      serde.Switch
	passwords    *httpserver.Logins       // of the console
	singleSignOn *httpserver.SingleSignOn // nil without it
}

// startServices creates the services, and from then on applies each change of the metadata.
func startServices(b *brokerRole) *services {
	h := &services{member: b.member, broker: b}
	h.registry = h.newRegistry()
	h.admin = h.newAdmin()
	if h.cfg.servesSchemas() {
		h.schemas.BuiltIn = h.builtInRegistry(acl.Session{})
	}
	h.passwords = httpserver.NewLogins(config.ConsoleListener, h.access.audit)
	if h.net.openID != nil {
		h.singleSignOn = httpserver.NewSingleSignOn(h.net.openID, config.ConsoleListener, h.access.audit, h.log)
		h.onClose(h.singleSignOn.Close)
	}
	h.consoleAPI = h.newConsoleAPI()
	h.served = h.apiTable()
	apis := slices.Concat(h.served, h.relayAPIs(), []wire.API{b.backupAPI(), b.eraseAPI(h.registry), api.Link()})
	h.server = h.newServer(apis, h.cfg.Network.RequestBytesMax)
	h.quorum.sensor.WatchWork(h.work)
	h.add(part{
		interrupt: func() {
			h.schemas.Close()
			h.admin.Close()
		},
		close: func(*unwinding) {
			b.coordinators.close() // first, because that answers the requests that wait for them
			h.net.shutDown(h.server)
		},
	})

	h.net.limitConnections(b.image(), h.access.quotas)
	h.net.reloadTLS()
	h.background.Go(b.runPublisher)
	h.run(h.admin.WatchPauses)
	if h.cfg.isController() {
		h.background.Go(func() { h.keepControllerRegistered(b.published) })
	}
	return h
}

// apiTable wraps the broker's handlers in the interceptors of tests, and in the request metrics.
func (h *services) apiTable() []wire.API {
	table := h.broker.kafkaAPIs(h.admin.Observer, h.registry)
	for i, row := range table {
		for _, intercept := range h.hooks.Interceptors {
			row.Handle = intercept(View{ID: h.id, Image: h.broker.image}, row.Handle)
		}
		table[i].Handle = h.admin.Observer.Measure(kmsg.Key(row.Key), row.Handle)
	}
	return table
}

// relayAPIs carry the requests of other nodes' admin routes, consoles and schema registries.
func (h *services) relayAPIs() []wire.API {
	registry, registryLog := h.registry.Calls()
	apis := calls.Server{
		Authorizer: h.access.authorizer, InterBrokerListener: h.cfg.fileLayers().InterBrokerListener(),
		Handlers: map[calls.Service]calls.Handler{
			calls.Admin: h.admin.Calls(), calls.Console: h.consoleAPI.Calls(), calls.Registry: registry, calls.RegistryLog: registryLog,
			calls.KafkaAPI: h.kafkaCalls(h.broker.peers).Handler(),
		},
	}.APIs()
	for i, row := range apis {
		apis[i] = asReport(row)
	}
	return apis
}

// asReport is for an API that carries the requests of an HTTP server. A panic closes only its connection, as it does there.
func asReport(row wire.API) wire.API {
	handle := row.Handle
	row.Handle = func(ctx context.Context, req *wire.Request) (resp wire.Response) {
		if err := panics.Contain(func() error { resp = handle(ctx, req); return nil }); err != nil {
			return wire.Close(err)
		}
		return resp
	}
	return row
}

func (h *services) newAdmin() *admin.Server {
	b, shares, toController := h.broker, h.broker.coordinators.shares, h.toController
	login := h.net.adminAccess.Matching(h.loginListeners, h.access.authorizer, h.access.audit)
	return admin.New(admin.Options{
		ID: h.id, IsBroker: b.isBroker(), Image: b.image, Ready: h.readiness, Outdated: b.outdated, Log: h.log, Memory: h.memory,
		Config: h.cfg.layers, MinISR: h.cfg.minISR, Balancer: h.cfg.balancerSettings, Durable: h.cfg.fsyncsBeforeAck,
		Logs: h.logs, Replicas: b.replicas, Tiered: b.tiered, StorageEvents: &b.events.EventRing, UnreportedLosses: b.losses.Waiting,
		Scrub: b.scrubber.Stats, Load: b.balancer.Load, Strays: b.strays.List, Guards: h.loggers.guards,
		Groups: b.coordinators.groups, GroupEvents: &b.coordinators.groupEvents,
		ShareProgress: shares.groups.AllProgress, ShareStats: shares.fetches.Stats, DeadLetters: shares.letters.Stats,
		GivenUp: shares.fetches.GivenUp,
		Quorum:  h.quorum.Quorum, History: h.quorum.history, Brokers: b.peers,
		Controller: toController, Controllers: toController.RequestNode, Elections: toController.Elections,
		Authorizer: h.access.authorizer, Quotas: h.access.quotas, TLS: h.net.tls, Access: login, Schemas: h.registry,
		Connections: func() int { return h.server.Connections() }, Reaches: h.quorum.sensor.Reaches,
		Hears: h.local.monitor.Hears, Delays: h.local.monitor.Delays,
		Machine: h.cfg.fileLayers().Of("node.machine").Text, Audit: h.access.audit,
		Blocking: func() map[string]string { return h.server.BlockingLimits() },
	})
}

// readiness returns why /readyz fails, or nil.
func (h *services) readiness() error {
	if !h.ready.Load() {
		return errors.New("not ready")
	}
	if err := h.quorum.metadataLog.State().Load().Err; err != nil {
		return err
	}
	if !h.broker.isBroker() {
		return h.quorum.Problem()
	}
	return h.broker.readiness()
}
