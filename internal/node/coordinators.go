package node

import (
	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
)

// coordinators are the group, share and transaction coordinators of a broker. The zero value has not been started.
type coordinators struct {
	groups       *coordinator.Groups
	groupEvents  admin.GroupEvents
	shares       *shares
	transactions *coordinator.Transactions
}

// startCoordinators needs the replicas to be loaded.
func (b *brokerRole) startCoordinators() {
	c := &b.coordinators
	o := coordinator.Options{
		NodeID: b.id, Image: b.newest.Load, Config: b.cfg.layers, Replicas: b.replicas, Brokers: b.peers,
		AgreedTime: b.quorum.clocks.Now, Log: b.loggers.named(loggerGroup),
	}
	c.groups = coordinator.StartGroups(o, c.groupEvents.Add)
	c.shares = b.startShares(o)
	o.CleanStart = b.logs.PreviousBrokerEpoch() >= 0
	o.Log = b.loggers.named(loggerTxn)
	c.transactions = coordinator.StartTransactions(o, c.groups, b.allocateProducerIDs)
}

// apply lets the coordinators follow an image, once the replicas do.
func (c *coordinators) apply(img *metadata.Image, d *metadata.Delta) {
	c.groups.Apply(img, d)
	c.shares.states.Apply(img, d)
	c.shares.fetches.Apply(img)
	c.transactions.Apply(img, d)
}

// recoveryUnfinished reports whether the check for hanging transactions, which follows a crash, has not ended.
func (c *coordinators) recoveryUnfinished() bool {
	return c.transactions != nil && c.transactions.RecoveryUnfinished()
}

// close ends the coordinators. Requests that wait for them are answered with NOT_COORDINATOR.
func (c *coordinators) close() {
	if c.groups == nil {
		return
	}
	c.transactions.Close() // first, because it tells the groups of its markers
	c.groups.Close()
	c.shares.close()
}

// shares are the parts of a broker that serve share groups.
type shares struct {
	states  *coordinator.ShareStates
	groups  *coordinator.ShareGroups
	letters *deadletter.Writer
	fetches *sharefetch.Manager
}

func (b *brokerRole) startShares(o coordinator.Options) *shares {
	s := &shares{states: coordinator.StartShareStates(o, b.createTopics)}
	s.letters = deadletter.NewWriter(deadletter.Options{
		NodeID: b.id, Image: b.image, Config: b.cfg.layers, Replica: b.replicas.PartitionByID, Brokers: b.peers,
		CreateTopics: b.createTopics, Authorizes: b.access.authorizer != nil, Code: api.ErrorCode, Log: o.Log,
	})
	s.groups = coordinator.NewShareGroups(b.coordinators.groups, s.states)
	s.fetches = sharefetch.NewManager(sharefetch.Options{
		Image: b.image, Settings: b.cfg.layers(b.image()), Replica: b.replicas.PartitionByID, States: s.states,
		DeadLetters: s.letters, Log: o.Log,
		OnDeliveryLimit: func(u sharefetch.Undelivered) {
			b.coordinators.groupEvents.AddUndelivered(u)
			o.Log.Warn("records reached the delivery limit and were archived", "group", u.Group, "topic", u.Topic, "partition", u.Partition,
				"first_offset", u.First, "last_offset", u.Last, "deliveries", u.DeliveryCount)
		},
	})
	s.fetches.Apply(b.image())
	return s
}

func (s *shares) close() {
	s.states.Close() // first, because the others wait for it
	s.groups.Close()
	s.fetches.Close()
}
