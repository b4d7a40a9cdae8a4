package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/balancer/agent"
	"github.com/quire-log/quire/internal/cluster/lifecycle"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/lossreport"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A brokerRole has the node's replicas, its coordinators and the server of its broker listeners.
//
// A node that is only a controller has one too, which never registers, and has no replicas and no listeners. Its admin routes and
// its console send their Kafka requests through that server, as they do on a broker.
type brokerRole struct {
	*shared
	hooks TestHooks

	// newest is the image that the replicas are being made to follow, and nil until load sets it.
	// published is the one that clients see.
	newest        atomic.Pointer[metadata.Image]
	published     *watch.Value[*metadata.Image]
	outdatedUntil atomic.Int64 // see outdated

	lifecycle     *lifecycle.Broker // nil unless the broker has registered
	peers         *peer.Brokers
	replicas      *replica.Manager
	tiered        *tiered.Manager // nil unless tiered storage is on
	remoteLookups scatter.Pool
	coordinators  coordinators
	server        *wire.Server

	events     storage.EventRing
	losses     *lossreport.Reporter
	clockAhead atomic.Bool // see retentionTime

	mover    *logmove.Mover
	balancer *agent.Agent
	scrubber *scrub.Scrubber
	strays   *stray.Sweeper
	eraser   *erase.Eraser
}

func newBroker(s *shared, hooks TestHooks) *brokerRole {
	b := &brokerRole{shared: s, hooks: hooks, published: watch.New(metadata.Empty())}
	// The controller uses this dialer too, and starts before load sets newest. The empty image allows the oldest versions.
	s.net.brokerDialer.Image = func() *metadata.Image { return cmp.Or(b.newest.Load(), b.image()) }
	return b
}

func (b *brokerRole) registered() bool { return b.lifecycle != nil }

// image returns the metadata that clients may see.
func (b *brokerRole) image() *metadata.Image { return b.published.Load() }

// load registers the broker as fenced, opens its logs by the cluster's metadata, and starts its coordinators and background work.
func (b *brokerRole) load(ctx context.Context) error {
	if b.cfg.isBroker() {
		if err := b.quorum.await(ctx, b.register); err != nil {
			return err
		}
	}
	if err := b.startLossReports(); err != nil {
		return err
	}
	img := b.quorum.metadataLog.TakeDelta().After
	b.newest.Store(img)
	b.access.warnOfIgnoredACLs(img)
	if err := b.cfg.layers(img).CheckStoredAccess(); err != nil {
		return err
	}
	if err := b.loadReplicas(ctx, img); err != nil {
		return err
	}
	b.published.Store(img)
	b.startCoordinators()
	b.startMaintenance()
	b.startEraser()
	return nil
}

// follow creates the server for the APIs, and from then on applies each change of the metadata.
func (b *brokerRole) follow(apis []wire.API) {
	b.server = b.newServer(append(apis, api.Link()), b.cfg.Network.RequestBytesMax)
	b.net.limitConnections(b.image(), b.access.quotas)
	b.net.reloadTLS()
	b.background.Go(b.runPublisher)
}

// activate has the controller unfence the broker, and starts retention and compaction.
func (b *brokerRole) activate(ctx context.Context) error {
	if b.registered() {
		b.awaitErasures(ctx)
		if err := b.quorum.await(ctx, b.unfence); err != nil {
			return err
		}
	}
	b.logs.Start()
	return nil
}

// serve opens the broker listeners.
func (b *brokerRole) serve() error {
	if err := b.net.serve(b.server, false); err != nil {
		return err
	}
	if b.registered() { // after the listeners, because the sweeper may ask this broker
		b.run(b.strays.Run)
		b.run(b.releaseClients)
		b.run(func(ctx context.Context) { b.quorum.sensor.WatchLinks(ctx, b.id, b.published, b.peers) })
	}
	return nil
}

// register returns when this node's metadata includes the registration. Only then is it recent
// enough to say which partition directories are strays.
func (b *brokerRole) register(ctx context.Context) (err error) {
	r := b.net.registration(b.id, b.clusterID, b.usableDirectories())
	r.PreviousBrokerEpoch = b.logs.PreviousBrokerEpoch()
	b.lifecycle, err = lifecycle.Register(ctx, lifecycle.Options{
		Registration: r, Controller: b.quorum.toController, Quorum: b.quorum.Status(), Published: b.published,
		Pings: liveness.PingerOptions{
			Dialer: &b.net.controllerDialer, BrokerID: b.id, Incarnation: b.incarnation, Timeout: b.cfg.pingTimeout(),
			Probe: b.net.probe(), Disk: b.logs.DataSpeed, Clocks: &b.quorum.clocks, Sensor: b.quorum.sensor,
		},
		Bootstrap: b.cfg.fileLayers().BootstrapServers(),
		Interval:  b.cfg.Broker.HeartbeatInterval, Failed: b.fail, Log: b.log,
	})
	if err != nil {
		return err
	}
	_, err = b.quorum.metadataLog.State().Await(ctx, func(s metalog.State) bool {
		own := s.Image.Broker(b.id)
		return own != nil && own.IncarnationID == b.incarnation
	})
	return err
}

// unfence first reports damaged and moved replicas, so that the elections that follow know of them.
func (b *brokerRole) unfence(ctx context.Context) error {
	if err := b.replicas.ReportDirectories(ctx); err != nil {
		return fmt.Errorf("reporting the directories of replicas: %w", err)
	}
	return b.lifecycle.Unfence(ctx)
}

// readiness returns why the broker cannot serve clients, or nil.
func (b *brokerRole) readiness() error {
	if err := b.logs.CheckServes(); err != nil { // first, because a disk can be the cause of the others
		return err
	}
	switch {
	case !b.image().Broker(b.id).Active():
		return errors.New("the broker is fenced")
	case b.cutOff():
		return errors.New("the broker has lost contact with the controllers and with its followers, and may be fenced")
	}
	return nil
}

// cutOff reports whether the broker refuses writes on all the replicated partitions that it leads. A broker that has only lost
// the controllers still serves, and failing every broker's readiness would take the whole cluster out of service.
func (b *brokerRole) cutOff() (refuses bool) {
	if !b.registered() || !b.lifecycle.Isolated() {
		return false
	}
	for _, p := range b.replicas.Partitions() {
		if p.MayBeReplaced() {
			refuses = true
		} else if leader, _ := p.Leader(); leader == b.id && len(p.Followers()) > 0 {
			return false
		}
	}
	return refuses
}
