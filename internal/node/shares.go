package node

import (
	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
)

// shares are the parts of a broker that serve share groups.
type shares struct {
	states  *coordinator.ShareStates
	groups  *coordinator.ShareGroups
	letters *deadletter.Writer
	fetches *sharefetch.Manager
}

func (n *Node) startShares(o coordinator.Options) {
	states := coordinator.StartShareStates(o, n.createTopics)
	letters := deadletter.NewWriter(deadletter.Options{
		NodeID: n.id, Image: n.image, Config: n.layers, Replica: n.replicas.PartitionByID, Brokers: n.toBrokers, CreateTopics: n.createTopics,
		Authorizes: n.authorizer != nil, Code: api.ErrorCode, Log: o.Log,
	})
	n.shares = &shares{states, coordinator.NewShareGroups(n.groups, states), letters, sharefetch.NewManager(sharefetch.Options{
		Image: n.image, Settings: n.layers(n.image()), Replica: n.replicas.PartitionByID, States: states, DeadLetters: letters, Log: o.Log,
		OnDeliveryLimit: func(u sharefetch.Undelivered) {
			n.groupEvents.AddUndelivered(u)
			o.Log.Warn("records reached the delivery limit and were archived", "group", u.Group, "topic", u.Topic, "partition", u.Partition,
				"first_offset", u.First, "last_offset", u.Last, "deliveries", u.DeliveryCount)
		},
	})}
	n.shares.fetches.Apply(n.image())
}

func (s *shares) close() {
	s.states.Close() // first, because the others wait for it
	s.groups.Close()
	s.fetches.Close()
}
