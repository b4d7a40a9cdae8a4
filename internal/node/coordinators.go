package node

import (
	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
)

// coordinators are the group, share and transaction coordinators of a broker.
type coordinators struct {
	groups       *coordinator.Groups
	groupEvents  admin.GroupEvents
	shares       *shares
	transactions *coordinator.Transactions
}

func (b *replicaSet) startCoordinators() *coordinators {
	c := &coordinators{}
	o := coordinator.Options{
		NodeID: b.id, Image: b.newest.Load, Config: b.cfg.layers, Replicas: b.replicas, Brokers: b.peers,
		AgreedTime: b.quorum.clocks.Now, KeepsOffsets: deadletter.IsProgress, Log: b.loggers.named(loggerGroup),
	}
	c.groups = coordinator.StartGroups(o, c.groupEvents.Add)
	c.shares = b.startShares(o, c.groups, &c.groupEvents)
	o.CleanStart = b.logs.PreviousBrokerEpoch() >= 0
	o.Log = b.loggers.named(loggerTxn)
	c.transactions = coordinator.StartTransactions(o, c.groups, b.allocateProducerIDs)
	b.add(part{close: func(u *unwinding) {
		c.close()
		u.transactionsUnchecked = c.transactions.RecoveryUnfinished()
	}})
	return c
}

// apply lets the coordinators follow an image, once the replicas do.
func (c *coordinators) apply(img *metadata.Image, d *metadata.Delta) {
	c.groups.Apply(img, d)
	c.shares.states.Apply(img, d)
	c.shares.fetches.Apply(img)
	c.transactions.Apply(img, d)
}

// close ends the coordinators. Requests that wait for them are answered with NOT_COORDINATOR. It may be called again.
func (c *coordinators) close() {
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

func (b *replicaSet) startShares(o coordinator.Options, groups *coordinator.Groups, events *admin.GroupEvents) *shares {
	s := &shares{states: coordinator.StartShareStates(o, b.createTopics)}
	s.letters = deadletter.NewWriter(deadletter.Options{
		NodeID: b.id, Image: b.image, Config: b.cfg.layers, Replica: b.replicas.PartitionByID, Brokers: b.peers,
		CreateTopics: b.createTopics, AlterConfigs: b.alterConfigs,
		Authorizes: b.access.authorizer != nil, Code: api.ErrorCode, Log: o.Log,
	})
	s.groups = coordinator.NewShareGroups(groups, s.states)
	s.fetches = sharefetch.NewManager(sharefetch.Options{
		Image: b.image, Settings: b.cfg.layers(b.image()), Replica: b.replicas.PartitionByID, States: s.states,
		DeadLetters: s.letters, Log: o.Log,
		OnDeliveryLimit: func(u sharefetch.Undelivered) {
			events.AddUndelivered(u)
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
