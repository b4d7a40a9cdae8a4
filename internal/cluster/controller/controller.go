package controller

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Options of a controller.
type Options struct {
	NodeID    int32
	ClusterID string
	Quorum    *quorum.Quorum
	Quotas    *quota.Manager
	Liveness  *liveness.Monitor
	// Bootstrap are the records of bootstrap.checkpoint, with which an empty log begins. Nil selects those of a new Kafka 4.3 cluster.
	Bootstrap []kmeta.Record
	Static    map[string]string // server.properties
	Logger    *slog.Logger
	// Certificate, if not nil, returns the certificate of the controller listener that expires first, or nil.
	Certificate func() *x509.Certificate
	// HasNoSchemas, if not nil, reports whether the topic of the schema registry is known to be empty.
	HasNoSchemas func(context.Context) bool
	// Connect, if not nil, opens a connection to the inter-broker listener of a broker.
	Connect func(ctx context.Context, broker int32) (*peer.Conn, error)
}

// A Controller changes the cluster's metadata while its node leads the quorum. It is safe for concurrent use.
type Controller struct {
	options Options
	logger  *slog.Logger
	quorum  *quorum.Quorum
	direct  DirectLog // replaces the quorum in tests; see Unreplicated
	// refusal, if not nil, is the result of every operation. See Refuse.
	refusal error

	epoch atomic.Int32 // the leader epoch in which this controller last became active
	// fencedAt is a metadata offset that includes the fencing of every suspected broker. A broker is unfenced only after it has applied
	// that offset, so that it no longer acts as the leader of partitions that it lost.
	fencedAt    atomic.Int64
	operations  chan *operation
	sessions    sessions
	balancing   balancing
	ballots     ballots
	lowDisks    lowDisks
	successions successions
	restart     fullRestart

	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup
}

// Start returns a controller that becomes active whenever its node is elected.
func Start(o Options) *Controller {
	c := &Controller{options: o, logger: o.Logger, quorum: o.Quorum, operations: make(chan *operation)}
	c.sessions = sessions{brokers: map[int32]session{}, changed: watch.New(struct{}{})}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.background.Go(c.runWriter)
	c.background.Go(c.runSessions)
	c.background.Go(func() { c.whileActive(10*liveness.Tick, c.relieveUnfit) })
	c.background.Go(c.runElections)
	c.background.Go(c.runBalancer)
	if c.tokenSecret() != "" {
		c.background.Go(c.runTokenExpiry)
	}
	return c
}

// Close ends the background work. Operations that wait fail with NOT_CONTROLLER.
func (c *Controller) Close() {
	c.cancel()
	c.background.Wait()
}

// static resolves an option that cannot change at run time.
func (c *Controller) static(key string) config.Value {
	return config.Layers{Static: c.options.Static}.Of(key)
}

// Image is the newest committed image.
func (c *Controller) Image() *metadata.Image {
	if c.direct != nil {
		return c.direct.Image()
	}
	return c.quorum.Log().Image()
}

// Layers returns the dynamic and static configs that apply to a broker in img.
func (c *Controller) Layers(img *metadata.Image, brokerID int32) config.Layers {
	return config.Layers{
		DynamicBroker:  img.Configs(metadata.BrokerResource, fmt.Sprint(brokerID)),
		DynamicDefault: img.Configs(metadata.BrokerResource, ""),
		Static:         c.options.Static,
	}
}
