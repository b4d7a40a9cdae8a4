package node

import (
	"errors"
	"net/netip"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

func (n *Node) newAdmin() *admin.Server {
	n.adminAccess.OnLogin = func(client netip.Addr, user string, err error) {
		n.audit.Login(config.AdminListener, client, "Basic", user, err)
	}
	return admin.New(admin.Options{
		Image: n.image, Config: n.layers, Logs: n.logs, Replicas: n.replicas, Groups: n.groups,
		ShareProgress: n.shares.groups.AllProgress, ShareStats: n.shares.fetches.Stats, DeadLetters: n.shares.letters.Stats, Tiered: n.tiered,
		Brokers: n.toBrokers, StorageEvents: &n.events, GroupEvents: &n.groupEvents, UnreportedLosses: n.losses.Waiting,
		ID: n.id, Quorum: n.quorum, Controller: n.toController, History: n.history, Scrub: n.scrubber.Stats, MinISR: n.minISR,
		Authorizer: n.authorizer, Quotas: n.quotas, Load: n.balancer.Load, Strays: n.strays.List, Balancer: n.balancerSettings,
		Elections: n.toController.Elections, Durable: n.fsyncsBeforeAck, Controllers: n.toController.RequestNode, IsBroker: n.broker != nil,
		Connections: func() int { return n.wire.Connections() }, Ready: n.readiness, TLS: n.tls, Access: n.adminAccess, Log: n.log,
	})
}

// nodeReportAPI is for the controller listeners, which open before the node has an admin server.
func (n *Node) nodeReportAPI() wire.API {
	return admin.NodeReportAPI(func() *admin.Server {
		if !n.ready.Load() {
			return nil
		}
		return n.admin
	})
}

// fsyncsBeforeAck reports whether this node's logs of a topic are durable.
func (n *Node) fsyncsBeforeAck(img *metadata.Image, topic string) bool {
	c := n.logConfig(img, topic)
	return c.Durable()
}

// readiness returns why /readyz fails, or nil.
func (n *Node) readiness() error {
	if !n.ready.Load() {
		return errors.New("not ready")
	}
	if err := n.metadataLog.State().Load().Err; err != nil {
		return err
	}
	if n.broker == nil {
		return n.quorum.Problem()
	}
	if err := n.logs.CheckServes(); err != nil { // first, because a disk can be the cause of the others
		return err
	}
	switch {
	case !n.image().Broker(n.id).Active():
		return errors.New("the broker is fenced")
	case n.broker.Isolated() && n.cutOff():
		return errors.New("the broker has lost contact with the controllers and with its followers, and may be fenced")
	}
	return nil
}

// cutOff reports whether the broker refuses writes on all the replicated partitions that it leads. Without a controller
// alone it still serves, and failing every broker's readiness would take the whole cluster out of service.
func (n *Node) cutOff() (refuses bool) {
	for _, p := range n.replicas.Partitions() {
		if p.InDoubt() {
			refuses = true
		} else if leader, _ := p.Leader(); leader == n.id && len(p.Followers()) > 0 {
			return false
		}
	}
	return refuses
}

// A ListenerError says that an HTTP listener cannot be used.
type ListenerError struct {
	Key string // admin.listener or console.listener
	Err error
}

func (e *ListenerError) Error() string { return e.Key + ": " + e.Err.Error() }

func (e *ListenerError) Unwrap() error { return e.Err }

// listenAdmin opens admin.listener, if it is not empty. A default port that is in use does not stop the start, so that a
// second node runs on the same machine without configuration.
func (n *Node) listenAdmin() error {
	address := n.cfg.Admin.Listener
	if address == "" {
		return nil
	}
	l, err := n.options.Listen("tcp", address)
	if err != nil {
		if n.cfg.Admin.ConfiguredListener != "" {
			return &ListenerError{Key: "admin.listener", Err: err}
		}
		n.log.Warn("no metrics are served: set admin.listener to another address, or leave it empty", "error", err)
		return nil
	}
	n.adminAddr = l.Addr().String()
	n.admin.Start(l)
	n.log.Info("serving metrics", "address", n.adminAddr)
	return nil
}

// AdminAddr is the address of the admin listener, "" if there is none.
func (n *Node) AdminAddr() string { return n.adminAddr }
