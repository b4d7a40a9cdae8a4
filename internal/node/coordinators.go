package node

import (
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
)

// startCoordinators starts the group, share and transaction coordinators. The replicas are loaded by then.
func (n *Node) startCoordinators() {
	o := coordinator.Options{NodeID: n.id, Image: n.newest.Load, Config: n.layers, Replicas: n.replicas, Brokers: n.toBrokers, Log: n.loggers.named(loggerGroup)}
	o.AgreedTime = n.clocks.Now
	n.groups = coordinator.StartGroups(o, n.groupEvents.Add)
	n.startShares(o)
	o.CleanStart = n.logs.PreviousBrokerEpoch() >= 0
	o.Log = n.loggers.named(loggerTxn)
	n.transactions = coordinator.StartTransactions(o, n.groups, n.allocateProducerIDs)
}

// followCoordinators lets the coordinators follow an image, once the partitions do.
func (n *Node) followCoordinators(img *metadata.Image, d *metadata.Delta) {
	if n.groups != nil {
		n.groups.Apply(img, d)
		n.shares.states.Apply(img, d)
		n.shares.fetches.Apply(img)
	}
	if n.transactions != nil {
		n.transactions.Apply(img, d)
	}
}

// stopCoordinators ends them: whoever waits is answered NOT_COORDINATOR.
func (n *Node) stopCoordinators() {
	if n.transactions != nil {
		n.transactions.Close() // first: its markers are told to groups
	}
	if n.groups != nil {
		n.groups.Close()
		n.shares.close()
	}
}
