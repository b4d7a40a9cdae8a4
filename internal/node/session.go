package node

import (
	"context"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/lifecycle"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A session is a broker that has registered and is still fenced at first. It has the cluster's metadata, and a way to the other brokers.
// A node that is only a controller has one without a registration.
type session struct {
	*member
	lifecycle *lifecycle.Broker // nil on a node that is only a controller
	peers     *peer.Brokers

	// newest is the image that the replicas are being made to follow. published is the one that clients see.
	newest        atomic.Pointer[metadata.Image]
	published     *watch.Value[*metadata.Image]
	outdatedUntil atomic.Int64 // see outdated

	// quorumQueries store the active controller's high watermark in committedEnd.
	quorumQueries *lock.Rounds
	committedEnd  atomic.Int64
}

func register(ctx context.Context, m *member) (*session, error) {
	b := &session{member: m, published: watch.New(metadata.Empty()), quorumQueries: lock.NewRounds()}
	if m.cfg.isBroker() {
		err := m.quorum.await(ctx, func(ctx context.Context) (err error) {
			b.lifecycle, err = m.registerBroker(ctx, b.published)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	img := b.quorum.metadataLog.TakeDelta().After
	b.newest.Store(img)
	b.peers = b.net.brokers(b.newest.Load)
	b.peers.LinkBroken, b.peers.Unanswered = b.linkBroken, b.noteUnanswered
	b.onClose(b.peers.Close)
	b.access.warnOfIgnoredACLs(img)
	return b, b.cfg.layers(img).CheckStoredAccess()
}

// registerBroker returns when this node's metadata includes the registration. Only then is it recent
// enough to say which partition directories are strays.
func (m *member) registerBroker(ctx context.Context, published *watch.Value[*metadata.Image]) (*lifecycle.Broker, error) {
	r := m.net.registration(m.id, m.clusterID, m.usableDirectories())
	r.PreviousBrokerEpoch = m.logs.PreviousBrokerEpoch()
	registered, err := lifecycle.Register(ctx, lifecycle.Options{
		Registration: r, Controller: m.toController, Quorum: m.quorum.Status(), Published: published,
		Pings: liveness.PingerOptions{
			Dialer: m.net.controllerDialer, BrokerID: m.id, Incarnation: m.incarnation, Timeout: m.cfg.pingTimeout(),
			Probe: m.net.probe(), Disk: m.logs.DataSpeed, Clocks: &m.quorum.clocks, Sensor: m.quorum.sensor,
		},
		Bootstrap: m.cfg.fileLayers().BootstrapServers(),
		Interval:  m.cfg.Broker.HeartbeatInterval, Failed: m.fail, Log: m.log,
	})
	if err != nil {
		return nil, err
	}
	m.add(part{interrupt: registered.Interrupt, close: func(u *unwinding) {
		registered.Close()
		u.progress, u.brokerEpoch = max(u.progress, registeredOnly), registered.Epoch()
	}})
	_, err = m.quorum.metadataLog.State().Await(ctx, func(s metalog.State) bool {
		own := s.Image.Broker(m.id)
		if own == nil { // a decommission may have followed the registration at once
			_, decommissioned := s.Image.FormerBroker(m.id)
			return decommissioned && int64(s.Image.Offset()) > registered.Epoch()
		}
		return own.IncarnationID == m.incarnation
	})
	return registered, err
}

func (b *session) isBroker() bool { return b.lifecycle != nil }

// image returns the metadata that clients may see.
func (b *session) image() *metadata.Image { return b.published.Load() }
