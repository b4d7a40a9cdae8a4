package balancer

import (
	"cmp"
	"slices"
)

// evenLeaders changes the order of the replicas of those partitions, so that each broker is first in about as many as the others.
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
				if mayLead(n) && n.leads < best.leads {
					best = n
				}
			}
			if first.leads-best.leads > within {
				p.prefer(e, best)
				changed = true
			}
		}
	}
	// Two brokers that share no partition can still even out through others. Such cases are few.
	for range 4 * len(open) {
		slices.SortStableFunc(open, func(a, b *node) int { return b.leads - a.leads })
		if open[0].leads-open[len(open)-1].leads <= within || !p.passLeadership(entries, open, within, mayLead) {
			return
		}
	}
}

func (p *planner) prefer(e *entry, n *node) {
	nodes := slices.Clone(e.nodes)
	i := slices.Index(nodes, n)
	nodes[0], nodes[i] = nodes[i], nodes[0]
	p.assign(e, nodes)
}

// passLeadership finds the shortest chain of partitions from a broker that leads many to one that leads few, and passes one
// leadership along it. open is sorted with the busiest first.
func (p *planner) passLeadership(entries []*entry, open []*node, within int, mayLead func(*node) bool) bool {
	led := map[*node][]*entry{}
	for _, e := range entries {
		led[e.nodes[0]] = append(led[e.nodes[0]], e)
	}
	// A broker that a busier one has reached in vain is of no use to the others.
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
					if reachedBy[n], queue = e, append(queue, n); start.leads-n.leads <= within {
						continue
					}
					for n != start {
						former := reachedBy[n].nodes[0]
						p.prefer(reachedBy[n], n)
						n = former
					}
					return true
				}
			}
		}
	}
	return false
}

// spreadSuccessors orders the followers of the partitions that move anyway. The second replica takes over from a failed
// leader, so each leader's partitions should have different ones.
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
				return cmp.Or(compareBool(a.rack == leader.rack, b.rack == leader.rack), successors[[2]*node{leader, a}]-successors[[2]*node{leader, b}])
			})
			successors[[2]*node(e.nodes)]++
		}
	}
}
