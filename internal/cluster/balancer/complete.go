package balancer

import (
	"cmp"
	"fmt"
	"slices"
)

const diskFix = "quire cluster status names the directory and its repair"

// planRequiredMove moves a partition off the brokers that are leaving, and gives it the requested replication factor. keeps I3
func (p *planner) planRequiredMove(e *entry) {
	factor := cmp.Or(p.Operations.Factor(e.Topic.Name), len(e.nodes))
	leaves := slices.ContainsFunc(e.nodes, func(n *node) bool { return n.leaving })
	if e.Reassigning() {
		p.noteStalled(e)
	}
	// A running move is replaced only if its target has a broker that is leaving, because such a move might never finish.
	if !leaves && (factor == len(e.nodes) || e.Reassigning()) {
		return
	}
	if e.Leader < 0 {
		addObstacle(&p.Obstacles, e.Partition,
			fmt.Sprintf("no broker that runs has all the records; the replicas are on %v", slices.Sorted(slices.Values(e.Replicas))),
			"start one of those brokers. If their disks are lost, delete the topic or run quire cluster elect")
		return
	}
	if factor < len(e.nodes) && factor < e.MinISR {
		addObstacle(&p.Obstacles, e.Partition, fmt.Sprintf("a replication factor of %d is below min.insync.replicas=%d", factor, e.MinISR),
			fmt.Sprintf("first run quire topic config %s min.insync.replicas=%d", e.Topic.Name, factor))
		return
	}
	nodes := slices.DeleteFunc(slices.Clone(e.nodes), func(n *node) bool { return n.leaving })
	for len(nodes) > factor {
		least := p.leastNeeded(e, nodes)
		nodes = slices.DeleteFunc(nodes, func(n *node) bool { return n == least })
	}
	for len(nodes) < factor {
		n := p.chooseBroker(e, nodes, factor)
		if n == nil {
			return
		}
		nodes = append(nodes, n)
	}
	p.noteRisks(e, nodes, factor)
	p.assign(e, nodes)
	e.fixed = true
}

// noteRisks records what an operator has to accept before a partition moves to those nodes.
func (p *planner) noteRisks(e *entry, nodes []*node, factor int) {
	racksKnown := !slices.ContainsFunc(e.nodes, func(n *node) bool { return !n.Registered })
	if racksKnown && racksOf(nodes) < min(racksOf(e.nodes), factor) {
		addObstacle(&p.Risks, e.Partition, "too few racks remain, so replicas that are in different racks now would share one",
			"add a broker to the rack that loses one")
	}
	if e.blocksWrites() && slices.ContainsFunc(nodes, func(n *node) bool { return !slices.Contains(e.Replicas, n.ID) }) {
		const cause = "the replication factor is below min.insync.replicas=%d, " +
			"so acks=all would be refused until the new replicas are in sync"
		addObstacle(&p.Risks, e.Partition, fmt.Sprintf(cause, e.MinISR),
			fmt.Sprintf("first run quire topic config %s min.insync.replicas=%d, and raise it afterwards", e.Topic.Name, len(e.Replicas)))
	}
}

// blocksWrites reports whether adding replicas would stop writes with acks=all. As in Kafka, min.insync.replicas is capped by
// the number of replicas, and those that are being added count.
func (p *Partition) blocksWrites() bool {
	return len(p.ISR) == len(p.Replicas) && len(p.ISR) < p.MinISR
}

// leastNeeded picks the replica to drop. In this order, it prefers one that is out of sync, is down or in maintenance, shares its rack,
// is on a busy broker, or is not the leader.
func (p *planner) leastNeeded(e *entry, nodes []*node) *node {
	return slices.MaxFunc(nodes, func(a, b *node) int {
		return cmp.Or(
			compareBool(!slices.Contains(e.ISR, a.ID), !slices.Contains(e.ISR, b.ID)),
			compareBool(!a.Up, !b.Up), compareBool(!p.ready(a), !p.ready(b)),
			inRack(nodes, a.rack)-inRack(nodes, b.rack),
			cmp.Compare(p.cost(a, e), p.cost(b, e)),
			compareBool(a.ID != e.Leader, b.ID != e.Leader))
	})
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// The rank of a broker for a new replica is ranksPerRackReplica for each replica in its rack, plus a penalty. Lower is better.
const (
	penaltyNotReady     = 1
	penaltyNoRoom       = 2
	ranksPerRackReplica = 3
)

// chooseBroker picks the broker for one more replica, from the racks that have the fewest replicas of the partition. If those brokers
// are down or full, it does not use another rack: it records an obstacle and returns nil. keeps I2
func (p *planner) chooseBroker(e *entry, nodes []*node, factor int) *node {
	var best *node
	var bestCost float64
	var bestRank int
	candidates := 0
	for _, n := range p.nodes {
		if !n.takesReplicas() {
			continue
		}
		candidates++
		if slices.Contains(nodes, n) {
			continue
		}
		rank := ranksPerRackReplica * inRack(nodes, n.rack)
		switch {
		case !n.hasRoomFor(e, 0):
			rank += penaltyNoRoom
		case !p.ready(n):
			rank += penaltyNotReady
		}
		if cost := p.cost(n, e); best == nil || rank < bestRank || (rank == bestRank && cost < bestCost) {
			best, bestRank, bestCost = n, rank, cost
		}
	}
	switch {
	case best == nil:
		addObstacle(&p.Obstacles, e.Partition,
			fmt.Sprintf("too few brokers for a replication factor of %d: %d can take replicas", factor, candidates),
			"add a broker, or choose a lower factor with quire topic set-replication")
	case best.Load.logOffline(e.Partition):
		addObstacle(&p.Obstacles, e.Partition, fmt.Sprintf("broker %d has an earlier copy in a log directory that is offline", best.ID),
			diskFix)
	case bestRank%ranksPerRackReplica == penaltyNoRoom:
		addObstacle(&p.Obstacles, e.Partition, fmt.Sprintf("the disk of broker %d would be more than %d%% full", best.ID, p.DiskPercent),
			"add a broker or a disk, lower retention, or raise balancer.disk.percent")
	case bestRank%ranksPerRackReplica == penaltyNotReady:
		p.noteAbsent(e.Partition, best.Broker)
	default:
		return best
	}
	return nil
}

// noteAbsent records the obstacle that a broker is in maintenance or down. part may be nil.
func (p *planner) noteAbsent(part *Partition, b *Broker) {
	if slices.Contains(p.Operations.Maintenance, b.ID) {
		addObstacle(&p.Obstacles, part, fmt.Sprintf("broker %d is in maintenance", b.ID),
			fmt.Sprintf("run quire cluster maintenance %d --end", b.ID))
	} else {
		addObstacle(&p.Obstacles, part, fmt.Sprintf("broker %d is down or does not answer", b.ID),
			fmt.Sprintf("bring it back, or run quire cluster decommission %d", b.ID))
	}
}

// noteStalled records why a running move makes no progress, if an operation waits for that move.
func (p *planner) noteStalled(e *entry) {
	if !e.Own && !slices.ContainsFunc(e.Removing, p.Leaving) {
		return
	}
	for _, n := range e.nodes {
		needed := slices.Contains(e.Adding, n.ID) || len(without(e.Adding, e.ISR)) == 0 || e.Leader < 0
		switch fault := p.diskFault(e.Partition, n.ID); {
		case !needed || n.leaving:
		case !n.Up:
			p.noteAbsent(e.Partition, n.Broker)
		case fault != "":
			addObstacle(&p.Obstacles, e.Partition, fmt.Sprintf("the log directory of a replica on broker %d %s", n.ID, fault), diskFix)
		}
	}
}
