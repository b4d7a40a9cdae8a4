package balancer

import (
	"cmp"
	"slices"
)

// evenLeaders reorders the replicas of those partitions, so that each broker is the preferred leader of about as many partitions as the
// others.
func (p *planner) evenLeaders(entries []*entry) {
	var open []*node
	for _, n := range p.nodes {
		if !n.leaving && p.ready(n) {
			open = append(open, n)
		}
	}
	if len(open) == 0 {
		return
	}
	within := int(toleranceOf(float64(len(p.entries))/float64(len(open)), 1))
	mayLead := func(n *node) bool { return !n.leaving && p.ready(n) }
	for changed := true; changed; {
		changed = false
		for _, e := range entries {
			first, best := e.nodes[0], e.nodes[0]
			for _, n := range e.nodes {
				if mayLead(n) && n.leaderCount < best.leaderCount {
					best = n
				}
			}
			if first.leaderCount-best.leaderCount > within {
				p.preferLeader(e, best)
				changed = true
			}
		}
	}
	// Two brokers that share no partition can still pass leadership through a third broker. That is rare, so the rounds are limited.
	for range 4 * len(open) {
		slices.SortStableFunc(open, func(a, b *node) int { return b.leaderCount - a.leaderCount })
		if open[0].leaderCount-open[len(open)-1].leaderCount <= within || !p.passLeadership(entries, open, within, mayLead) {
			return
		}
	}
}

// preferLeader makes n the preferred leader of a partition.
func (p *planner) preferLeader(e *entry, n *node) {
	nodes := slices.Clone(e.nodes)
	i := slices.Index(nodes, n)
	nodes[0], nodes[i] = nodes[i], nodes[0]
	p.assign(e, nodes)
}

// passLeadership moves one leadership from a broker that leads many partitions to one that leads few, along the shortest chain of
// brokers that share partitions. open is sorted by leader count, the highest first.
func (p *planner) passLeadership(entries []*entry, open []*node, within int, mayLead func(*node) bool) bool {
	led := map[*node][]*entry{}
	for _, e := range entries {
		led[e.nodes[0]] = append(led[e.nodes[0]], e)
	}
	// reachedBy is shared by all searches. If the search from a busier broker found no chain through a broker, a later search finds
	// none either.
	reachedBy := map[*node]*entry{}
	for _, start := range open {
		if _, seen := reachedBy[start]; seen {
			continue
		}
		reachedBy[start] = nil
		for queue := []*node{start}; len(queue) > 0; queue = queue[1:] {
			for _, e := range led[queue[0]] {
				for _, n := range e.nodes {
					if _, seen := reachedBy[n]; seen || !mayLead(n) {
						continue
					}
					reachedBy[n] = e
					queue = append(queue, n)
					if start.leaderCount-n.leaderCount <= within {
						continue
					}
					for n != start {
						former := reachedBy[n].nodes[0]
						p.preferLeader(reachedBy[n], n)
						n = former
					}
					return true
				}
			}
		}
	}
	return false
}

// spreadSuccessors orders the followers of the partitions that move anyway. The second replica takes over from a failed leader, so the
// partitions of one leader should have different second replicas.
func (p *planner) spreadSuccessors() {
	successors, moves := map[[2]*node]int{}, map[*entry]bool{}
	for _, e := range p.changed {
		moves[e] = !slices.EqualFunc(e.nodes, e.Target(), func(n *node, id int32) bool { return n.ID == id })
	}
	for _, e := range p.entries {
		if len(e.nodes) > 1 && (!e.changed || !moves[e]) {
			successors[[2]*node(e.nodes)]++
		}
	}
	for _, e := range p.changed {
		if len(e.nodes) > 1 && moves[e] {
			leader := e.nodes[0]
			slices.SortStableFunc(e.nodes[1:], func(a, b *node) int {
				otherRackFirst := compareBool(a.rack == leader.rack, b.rack == leader.rack)
				return cmp.Or(otherRackFirst, successors[[2]*node{leader, a}]-successors[[2]*node{leader, b}])
			})
			successors[[2]*node(e.nodes)]++
		}
	}
}
