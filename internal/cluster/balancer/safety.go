package balancer

import (
	"fmt"
	"maps"
	"slices"
)

// A Tolerance says how many more nodes may fail at once, whichever they are. A negative number means that the quorum, the records or
// the writes are unavailable already.
type Tolerance struct {
	// Quorum is the number of failures that the controller quorum survives.
	Quorum int `json:"quorum"`
	// Records is the number of failures after which every partition still has a replica with all its records. Writes is the number
	// after which acks=all still works. Both are nil if there are no partitions.
	Records *Limit `json:"records"`
	Writes  *Limit `json:"writes"`
	// Machine runs several nodes, without which the quorum or some writes stop. It is empty if no such machine is known.
	Machine string `json:"machine,omitempty"`
}

// A Limit is a number of tolerated failures, and the first partition that tolerates only that many.
type Limit struct {
	Failures  int    `json:"failures"`
	Partition string `json:"partition"`
}

// Failures returns the number of failures after which the quorum and all writes still work.
func (t Tolerance) Failures() int {
	if t.Writes == nil {
		return t.Quorum
	}
	return min(t.Quorum, t.Writes.Failures)
}

// Tolerance returns the failures that the cluster survives now.
func (c *Cluster) Tolerance() Tolerance {
	return c.tolerance(nil, nil, func(p *Partition) (isr []int32, replicas int) {
		if p.Leader < 0 {
			return nil, len(p.Replicas)
		}
		return p.ISR, len(p.Replicas)
	})
}

// ToleranceAfter returns the failures that the cluster survives once the plan and the running moves are complete, and the nodes in
// maintenance have stopped.
func (c *Cluster) ToleranceAfter(plan Plan) Tolerance {
	targets := plan.targets()
	return c.tolerance(c.Operations.Decommission, c.Operations.Maintenance, func(p *Partition) (isr []int32, replicas int) {
		target := targets(p)
		for _, id := range target {
			added := !slices.Contains(p.Replicas, id) || slices.Contains(p.Adding, id)
			if p.Leader >= 0 && (added || slices.Contains(p.ISR, id)) && !slices.Contains(c.Operations.Maintenance, id) {
				isr = append(isr, id)
			}
		}
		return isr, len(target)
	})
}

// targets returns a function that gives the replicas of a partition after the plan.
func (plan Plan) targets() func(*Partition) []int32 {
	moved := make(map[*Partition][]int32, len(plan.Moves))
	for _, m := range plan.Moves {
		moved[m.Partition] = m.To
	}
	return func(p *Partition) []int32 {
		if to, ok := moved[p]; ok {
			return to
		}
		return p.Target()
	}
}

// A partitionState returns the ISR and the number of replicas that a partition has, or will have.
type partitionState func(*Partition) (isr []int32, replicas int)

// tolerance returns the failures that the cluster survives after the given voters are removed or stopped.
func (c *Cluster) tolerance(removed, stopped []int32, state partitionState) Tolerance {
	t := c.nodeTolerance(removed, stopped, state)
	for _, machine := range slices.Sorted(maps.Keys(c.Machines)) {
		nodes := c.Machines[machine]
		if len(nodes) < 2 {
			continue
		}
		withoutMachine := c.nodeTolerance(removed, slices.Concat(stopped, nodes), func(p *Partition) ([]int32, int) {
			isr, replicas := state(p)
			return without(isr, nodes), replicas
		})
		if withoutMachine.Failures() < 0 {
			t.Machine = machine
			break
		}
	}
	return t
}

// nodeTolerance is tolerance for nodes that fail independently.
// A broker that is not up stays in the ISR until a controller removes it, and counts as missing.
func (c *Cluster) nodeTolerance(removed, stopped []int32, state partitionState) Tolerance {
	t := Tolerance{Quorum: c.Quorum.Spare(removed, stopped)}
	up, writes, votes := map[int32]bool{}, map[int32]bool{}, map[int32]bool{}
	for _, b := range c.Brokers {
		up[b.ID], writes[b.ID] = b.Up, b.Up && !b.Unwritable
	}
	for _, v := range c.Quorum.Voters {
		votes[v.ID] = v.Up && !v.Stalled && !slices.Contains(removed, v.ID)
	}
	lower := func(l **Limit, failures int, p *Partition) {
		if *l == nil || failures < (*l).Failures {
			*l = &Limit{failures, p.Name()}
		}
	}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		isr, replicas := state(p)
		inSync, writers, hasVoter := 0, 0, false
		for _, id := range isr {
			if up[id] {
				inSync++
				hasVoter = hasVoter || votes[id]
			}
			if writes[id] {
				writers++
			}
		}
		// Writes also stop when the quorum and a member of the ISR have both failed, because nobody can then shrink the ISR.
		withQuorum := t.Quorum + 1
		switch {
		case t.Quorum < 0 && inSync < len(isr):
			withQuorum = -1
		case t.Quorum < 0:
			withQuorum = 0
		case hasVoter:
			withQuorum = t.Quorum
		}
		lower(&t.Records, inSync-1, p)
		lower(&t.Writes, min(writers-p.requiredISR(replicas), withQuorum), p)
	}
	return t
}

const repairDisk = "repair that disk first; quire doctor names it"

// CanStop returns the reasons why a node cannot stop now. Obstacles end by themselves or after a repair. Risks remain until the cluster
// has more replicas or voters. Nodes that entered maintenance before this one count as stopped, so two nodes never wait for each other.
func (c *Cluster) CanStop(id int32) (obstacles, risks []Obstacle) {
	earlier := c.Operations.Maintenance
	if i := slices.Index(earlier, id); i >= 0 {
		earlier = earlier[:i]
	}
	stopped := append(slices.Clone(earlier), id)
	fix := "bring the other nodes back, and let them catch up"
	if len(earlier) > 0 {
		fix = fmt.Sprintf("finish with node %d first, and run quire cluster maintenance %[1]d --end", earlier[0])
	}
	switch q := c.Quorum; {
	case !q.Votes(id) || q.Spare(nil, stopped) >= 0:
	case len(q.Voters) < 3:
		addObstacle(&risks, nil, fmt.Sprintf("the controller quorum has no majority without node %d", id),
			"add voters with quire cluster add-voter until there are three")
	case slices.ContainsFunc(q.Voters, func(v Voter) bool { return v.Stalled && v.ID != id }):
		addObstacle(&obstacles, nil, "the metadata disk of another voter is stalled", repairDisk)
	default:
		addObstacle(&obstacles, nil, "too few other voters are up and not in maintenance", fix)
	}
	absent := slices.Clone(stopped)
	var unwritable []int32
	for _, b := range c.Brokers {
		if !b.Up { // a failed broker stays in the ISR until the controller fences it
			absent = append(absent, b.ID)
		}
		if b.Unwritable {
			unwritable = append(unwritable, b.ID)
		}
	}
	toleratesStop := func(p *Partition, replicas, isr []int32) bool {
		// A node that entered maintenance earlier may stop as soon as this node has caught up, so the partition relies on this one.
		reliedOn := slices.Contains(isr, id) || (slices.Contains(replicas, id) && len(without(isr, earlier)) < len(isr))
		required, staying := p.requiredISR(len(replicas)), without(isr, absent)
		// If a partition's writes fail already, the node may stop. Otherwise nobody could replace the disks of a cluster whose disks
		// are all full.
		endsWrites := len(without(isr, unwritable)) >= required && len(without(staying, unwritable)) < required
		switch {
		case !reliedOn || (len(staying) >= required && !endsWrites):
			return true
		case len(staying) >= required:
			addObstacle(&obstacles, p, "the disk of another replica takes no writes", repairDisk)
		case len(replicas) == 1:
			addObstacle(&risks, p, fmt.Sprintf("broker %d has the only replica", id), "add replicas with quire topic set-replication")
		case len(replicas) == required:
			addObstacle(&risks, p, "all replicas are needed for min.insync.replicas, so acks=all would be refused",
				"add a replica with quire topic set-replication")
		default:
			addObstacle(&obstacles, p, "too few other replicas are in sync", fix)
		}
		return false
	}
	for i := range c.Partitions {
		// A running move may complete before the node stops.
		if p := &c.Partitions[i]; toleratesStop(p, p.Replicas, p.ISR) && p.Reassigning() {
			toleratesStop(p, p.Target(), without(slices.Concat(p.ISR, without(p.Adding, p.ISR)), p.Removing))
		}
	}
	return obstacles, risks
}

// VoterChange returns the obstacles and the risks of removing the decommissioned brokers from the voters.
func (c *Cluster) VoterChange() (obstacles, risks []Obstacle) {
	q, leaving := c.Quorum, c.Operations.Decommission
	staying := slices.DeleteFunc(slices.Clone(q.Voters), func(v Voter) bool { return slices.Contains(leaving, v.ID) })
	down := slices.IndexFunc(staying, func(v Voter) bool { return !v.Up })
	const addFirst = "first make another node a voter with quire cluster add-voter"
	switch spare := q.Spare(leaving, nil); {
	case len(staying) == len(q.Voters) || (spare > 0 && q.Dynamic):
	case len(staying) == 0:
		addObstacle(&obstacles, nil, "no voter would remain in the controller quorum", addFirst)
	case !q.Dynamic:
		addObstacle(&obstacles, nil, "the broker is a voter, and the voters of a static quorum cannot change",
			"run kafka-features upgrade --feature kraft.version=1, "+
				"and replace controller.quorum.voters by controller.quorum.bootstrap.servers")
	case down >= 0:
		addObstacle(&obstacles, nil, fmt.Sprintf("voter %d is down, so the remaining quorum would survive no failure", staying[down].ID),
			"bring it back, or replace it with quire cluster add-voter and remove-voter")
	default:
		addObstacle(&risks, nil, fmt.Sprintf("the controller quorum would have %d of its %d voters left, and survive no failure",
			len(staying), len(q.Voters)), addFirst)
	}
	return obstacles, risks
}

// NextVoterToRemove picks a voter whose broker is being decommissioned and is empty, if the quorum can do without it now. Voters that
// are down go first, and the leader goes last.
func (c *Cluster) NextVoterToRemove() (next Voter, ok bool) {
	q, leaving := c.Quorum, c.Operations.Decommission
	if obstacles, _ := c.VoterChange(); len(obstacles) > 0 {
		return Voter{}, false
	}
	for _, v := range q.Voters {
		safe := !v.Up || q.Spare([]int32{v.ID}, c.Operations.Maintenance) >= max(min(q.Spare(leaving, nil), 1), 0)
		goesFirst := !ok || (next.Up && (!v.Up || next.ID == q.Leader))
		if slices.Contains(leaving, v.ID) && safe && c.Empty(v.ID) && goesFirst {
			next, ok = v, true
		}
	}
	return next, ok
}

// HasSuccessor reports whether a voter that is not in others is up.
func (q Quorum) HasSuccessor(others []int32) bool {
	return slices.ContainsFunc(q.Voters, func(v Voter) bool { return v.Up && !slices.Contains(others, v.ID) })
}

// Leads counts the leaderships that a node in maintenance still has to hand over, including that of the quorum.
func (c *Cluster) Leads(id int32) (count int) {
	maintenance := append(slices.Clone(c.Operations.Maintenance), id)
	if c.Quorum.Leader == id && c.Quorum.HasSuccessor(maintenance) {
		count++
	}
	for i := range c.Partitions {
		if p := &c.Partitions[i]; p.Leader == id && len(without(p.ISR, maintenance)) > 0 {
			count++
		}
	}
	return count
}
