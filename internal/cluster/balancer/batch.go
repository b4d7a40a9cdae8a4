package balancer

import (
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// runningMax bounds the moves that run at once, so that their list fits into a config value.
	runningMax = 400
	// listBytesMax is what that list may take.
	listBytesMax = 30000
	// perBrokerMax bounds the replicas that one broker sends or receives at once.
	perBrokerMax = 100
	// batchSeconds bounds their bytes, as time at the throttle. A single replica may take longer.
	batchSeconds = 10
	// electionsMax bounds the changes of leaders in one batch.
	electionsMax = 500
)

// A traffic is what a broker has yet to send or to receive.
type traffic struct {
	replicas int
	bytes    int64
}

// Batch returns the moves of a plan that can start beside the running ones. Leaders change last, when the replicas are in place. keeps I5
func (c *Cluster) Batch(plan Plan) (batch []Move) {
	sends, receives := map[int32]traffic{}, map[int32]traffic{}
	running, listBytes := 0, 0
	count := func(p *Partition, added, target []int32) {
		running, listBytes = running+1, listBytes+34+11*len(target) // at most, as an item of metadata.MovesKey
		for _, id := range added {
			missing := c.missing(p, id)
			sends[p.Leader] = traffic{sends[p.Leader].replicas + 1, sends[p.Leader].bytes + missing}
			receives[id] = traffic{receives[id].replicas + 1, receives[id].bytes + missing}
		}
	}
	for i := range c.Partitions {
		// A move that waits for a broker holds up no other.
		if p := &c.Partitions[i]; p.Own {
			count(p, slices.DeleteFunc(without(p.Adding, p.ISR), func(id int32) bool { return !c.Broker(id).Up }), p.Target())
		}
	}
	takes := func(t traffic, bytes, most int64) bool {
		return t.replicas == 0 || t.replicas < perBrokerMax && t.bytes+bytes <= most
	}
	most := min(c.Throttle, unlimited) * batchSeconds
	var elections []Move
	for _, m := range plan.Moves {
		if m.LeaderOnly() && !m.Reassigning() {
			elections = append(elections, m)
			continue
		}
		if running >= runningMax || listBytes+34+11*len(m.To) > listBytesMax {
			break
		}
		added := m.Added()
		full := slices.ContainsFunc(added, func(id int32) bool {
			return !takes(receives[id], m.Bytes, min(most, c.Broker(id).Load.largestRoom(c.DiskPercent)))
		})
		if !full && (len(added) == 0 || takes(sends[m.Leader], m.Bytes, most)) {
			count(m.Partition, added, m.To)
			batch = append(batch, m)
		}
	}
	if running == 0 {
		return elections[:min(len(elections), electionsMax)]
	}
	return batch
}

// Abandoned returns the running moves that should be reverted: any that adds a broker which leaves, and the balancer's own if
// they add a broker that is gone, have been stuck on a disk, or no operation wants them any more.
func (c *Cluster) Abandoned(gone func(id int32) bool, stuck func(*Partition) bool) (all []*Partition) {
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if slices.ContainsFunc(p.Adding, c.Leaving) || p.Own && (slices.ContainsFunc(without(p.Adding, p.ISR), gone) || stuck(p) || !c.wants(p)) {
			all = append(all, p)
		}
	}
	return all
}

// Stuck reports whether the disk of a broker that is being added to a partition cannot take it.
func (c *Cluster) Stuck(p *Partition) bool {
	return slices.ContainsFunc(p.Adding, func(id int32) bool { return c.diskFault(p, id) != "" })
}

func (c *Cluster) wants(p *Partition) bool {
	// A new controller does not know yet that a broker has been down for long.
	replaces := func(id int32) bool { return c.Leaving(id) || c.Auto && !c.Broker(id).Up }
	return c.Operations.Rebalance || c.Operations.Factor(p.Topic.Name) == len(p.Target()) || slices.ContainsFunc(p.Removing, replaces)
}

// Empty reports whether no partition has a replica on a broker.
func (c *Cluster) Empty(id int32) bool {
	return !slices.ContainsFunc(c.Partitions, func(p Partition) bool { return slices.Contains(p.Replicas, id) })
}

// Replicating returns the entries of Operations.Replication that are not fulfilled.
func (c *Cluster) Replicating() map[string]int {
	open := map[string]int{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if factor := c.Operations.Factor(p.Topic.Name); factor > 0 && (len(p.Replicas) != factor || p.Reassigning()) {
			key := p.Topic.Name
			if c.Operations.Replication[key] == 0 {
				key = metadata.AllTopics
			}
			open[key] = factor
		}
	}
	return open
}

// Lopsided reports whether the cluster is so uneven that it should rebalance without being asked: a broker has less than half
// of its share of the replicas, or a disk is beyond balancer.disk.percent. A rebalance ends far from both. keeps I4
func (c *Cluster) Lopsided() bool {
	counts, replicas, open := map[int32]int{}, 0, 0
	for i := range c.Partitions {
		for _, id := range c.Partitions[i].Replicas {
			counts[id], replicas = counts[id]+1, replicas+1
		}
	}
	takes := func(b *Broker) bool { return b.Up && !b.Cordoned && !c.Leaving(b.ID) }
	for _, b := range c.Brokers {
		if takes(b) {
			open++
		}
	}
	return slices.ContainsFunc(c.Brokers, func(b *Broker) bool {
		return takes(b) && 2*counts[b.ID]*open < replicas || b.Load.Overfull(c.DiskPercent)
	})
}
