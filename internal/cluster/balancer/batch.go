package balancer

import (
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// runningMax bounds the moves that run at once, so that their list fits into a config value.
	runningMax = 400
	// listBytesMax bounds the size of that list, which is the value of metadata.MovesKey.
	listBytesMax = 30000
	// perBrokerMax bounds the replicas that one broker sends or receives at once.
	perBrokerMax = 100
	// batchSeconds bounds the bytes that one broker sends or receives at once, in seconds at the throttle rate. A single replica may
	// take longer.
	batchSeconds = 10
	// electionsMax bounds the leader changes in one batch.
	electionsMax = 500
)

// A traffic is the replicas and bytes that a broker still has to send or to receive.
type traffic struct {
	replicas int
	bytes    int64
}

func (t traffic) withReplica(bytes int64) traffic { return traffic{t.replicas + 1, t.bytes + bytes} }

// admits reports whether one more replica of that size stays within the limits. An idle broker takes a replica of any size.
func (t traffic) admits(bytes, bytesMax int64) bool {
	return t.replicas == 0 || (t.replicas < perBrokerMax && t.bytes+bytes <= bytesMax)
}

// listItemBytes is an upper bound for the size of a move to those replicas in the value of metadata.MovesKey.
func listItemBytes(target []int32) int { return 34 + 11*len(target) }

// Batch returns the moves of a plan that can start while the current ones run. Leader changes come last, once all replicas are in
// place. keeps I5
func (c *Cluster) Batch(plan Plan) (batch []Move) {
	sends, receives := map[int32]traffic{}, map[int32]traffic{}
	running, listBytes := 0, 0
	count := func(p *Partition, added, target []int32) {
		running++
		listBytes += listItemBytes(target)
		for _, id := range added {
			missing := c.bytesToCopy(p, id)
			sends[p.Leader] = sends[p.Leader].withReplica(missing)
			receives[id] = receives[id].withReplica(missing)
		}
	}
	for i := range c.Partitions {
		// A replica on a broker that is down is not counted, so that its move does not delay the others.
		if p := &c.Partitions[i]; p.Own {
			count(p, slices.DeleteFunc(without(p.Adding, p.ISR), func(id int32) bool { return !c.Broker(id).Up }), p.Target())
		}
	}
	bytesMax := min(c.Throttle, unlimited) * batchSeconds
	var elections []Move
	for _, m := range plan.Moves {
		if m.LeaderOnly() && !m.Reassigning() {
			elections = append(elections, m)
			continue
		}
		if running >= runningMax || listBytes+listItemBytes(m.To) > listBytesMax {
			break
		}
		added := m.Added()
		receiverBusy := slices.ContainsFunc(added, func(id int32) bool {
			return !receives[id].admits(m.Bytes, min(bytesMax, c.Broker(id).Load.largestRoom(c.DiskPercent)))
		})
		if !receiverBusy && (len(added) == 0 || sends[m.Leader].admits(m.Bytes, bytesMax)) {
			count(m.Partition, added, m.To)
			batch = append(batch, m)
		}
	}
	if running == 0 {
		return elections[:min(len(elections), electionsMax)]
	}
	return batch
}

// Abandoned returns the running moves that should be reverted. Any move is reverted if it adds a broker that is leaving. A move that
// the balancer started is also reverted if it adds a broker that is gone, is stuck on a disk, or serves no operation any more.
func (c *Cluster) Abandoned(gone func(id int32) bool, stuck func(*Partition) bool) (all []*Partition) {
	for i := range c.Partitions {
		p := &c.Partitions[i]
		switch {
		case slices.ContainsFunc(p.Adding, c.Leaving):
			all = append(all, p)
		case !p.Own:
		case slices.ContainsFunc(without(p.Adding, p.ISR), gone), stuck(p), !c.stillWanted(p):
			all = append(all, p)
		}
	}
	return all
}

// Stuck reports whether a reassignment waits for a new replica whose log directory is offline or too full.
func (c *Cluster) Stuck(p *Partition) bool {
	return slices.ContainsFunc(p.Adding, func(id int32) bool { return c.diskFault(p, id) != "" })
}

// stillWanted reports whether a running move still serves an operation, or replaces a broker that is leaving or down.
func (c *Cluster) stillWanted(p *Partition) bool {
	// Any broker that is down counts, because a new controller does not know how long it has been down.
	replaces := func(id int32) bool { return c.Leaving(id) || (c.Auto && !c.Broker(id).Up) }
	return c.Operations.Rebalance || c.Operations.Factor(p.Topic.Name) == len(p.Target()) || slices.ContainsFunc(p.Removing, replaces)
}

// Empty reports whether no partition has a replica on a broker.
func (c *Cluster) Empty(id int32) bool {
	return !slices.ContainsFunc(c.Partitions, func(p Partition) bool { return slices.Contains(p.Replicas, id) })
}

// Replicating returns the entries of Operations.Replication whose replication factor some partition has not reached yet.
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
// of its share of the replicas, or a disk is beyond balancer.disk.percent. A rebalance ends far from both limits, so it does not
// trigger the next one. keeps I4
func (c *Cluster) Lopsided() bool {
	counts, replicas, open := map[int32]int{}, 0, 0
	for i := range c.Partitions {
		for _, id := range c.Partitions[i].Replicas {
			counts[id]++
			replicas++
		}
	}
	takesReplicas := func(b *Broker) bool { return b.Up && !b.Cordoned && !c.Leaving(b.ID) }
	for _, b := range c.Brokers {
		if takesReplicas(b) {
			open++
		}
	}
	return slices.ContainsFunc(c.Brokers, func(b *Broker) bool {
		underused := takesReplicas(b) && 2*counts[b.ID]*open < replicas
		return underused || b.Load.Overfull(c.DiskPercent)
	})
}
