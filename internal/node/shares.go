package node

import (
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/share/sharefetch"
)

// shares are the parts of a broker that serve share groups.
type shares struct {
	states  *coordinator.ShareStates
	groups  *coordinator.ShareGroups
	fetches *sharefetch.Manager
}

func (n *Node) startShares(o coordinator.Options) {
	states := coordinator.StartShareStates(o, n.createTopics)
	n.shares = &shares{states, coordinator.NewShareGroups(n.groups, states), sharefetch.NewManager(sharefetch.Options{
		Image: n.image, Settings: n.layers(n.image()), Replica: n.replicas.PartitionByID, States: states, Log: o.Log,
		OnDeliveryLimit: func(u sharefetch.Undelivered) {
			n.groupEvents.AddUndelivered(u)
			o.Log.Warn("records reached the delivery limit and were archived", "group", u.Group, "topic", u.Topic, "partition", u.Partition,
				"first_offset", u.First, "last_offset", u.Last, "deliveries", u.DeliveryCount)
		},
	})}
}

func (s *shares) close() {
	s.states.Close() // first, because the others wait for it
	s.groups.Close()
	s.fetches.Close()
}
