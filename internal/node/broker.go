package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/wire"
)

// A brokerRole has the node's replicas, its coordinators and its background work.
//
// A node that is only a controller has one too, without replicas. Its admin routes and its console send their Kafka requests through
// the broker's handlers, as they do on a broker.
type brokerRole struct {
	*replicaSet
	*maintenance
	coordinators  *coordinators
	eraser        *erase.Eraser
	remoteLookups scatter.Pool
}

func startBroker(r *replicaSet) *brokerRole {
	c := r.startCoordinators()
	m := r.startMaintenance(c.groups)
	b := &brokerRole{replicaSet: r, maintenance: m, coordinators: c, eraser: r.startEraser(m.strays)}
	if b.isBroker() {
		b.run(b.stopIfDecommissioned)
	}
	return b
}

// reportDamage tells the controller of damaged and moved replicas, so that the elections after the unfencing know of them.
func (b *brokerRole) reportDamage(ctx context.Context) error {
	if b.isBroker() {
		b.awaitErasures(ctx)
		if err := b.quorum.await(ctx, b.replicas.ReportDirectories); err != nil {
			return fmt.Errorf("reporting the directories of replicas: %w", err)
		}
	}
	b.add(part{close: func(u *unwinding) { u.progress = max(u.progress, damageReported) }})
	return nil
}

// activate has the controller unfence the broker, and starts retention and compaction. The listeners of server are still closed.
func (b *brokerRole) activate(ctx context.Context, server *wire.Server) error {
	if b.isBroker() {
		// The broker may lead partitions before it learns that it is unfenced.
		b.add(part{handOver: func(ctx context.Context) error { return b.shutDown(ctx, server) }})
		if err := b.quorum.await(ctx, b.lifecycle.Unfence); err != nil {
			return err
		}
	}
	b.add(part{close: func(u *unwinding) { u.progress = unfenced }})
	b.logs.Start()
	b.onClose(b.logs.Stop)
	return nil
}

// serve opens the broker listeners.
func (b *brokerRole) serve(server *wire.Server) error {
	if err := b.net.serve(server, false); err != nil {
		return err
	}
	if b.isBroker() { // after the listeners, because the sweeper may ask this broker
		b.run(b.strays.Run)
		b.run(func(ctx context.Context) { b.releaseClients(ctx, server) })
		b.run(func(ctx context.Context) { b.releaseProducers(ctx, server) })
		b.run(func(ctx context.Context) { b.quorum.sensor.WatchLinks(ctx, b.id, b.published, b.peers) })
	}
	return nil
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
	if !b.isBroker() || !b.lifecycle.Isolated() {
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
