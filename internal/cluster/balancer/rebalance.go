package balancer

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// tolerance is the share of the mean by which two brokers may differ.
	tolerance = 0.025
	// bytesNegligible is a difference in bytes that is not worth a move.
	bytesNegligible = 1 << 20
)

func toleranceOf(mean float64, least int64) int64 { return max(int64(mean*tolerance), least) }

// mayRebalance reports whether all brokers that stay are ready, and records an obstacle for each one that is not. A rebalance without
// such a broker would have to be undone when it returns.
func (p *planner) mayRebalance() bool {
	all := true
	for _, n := range p.nodes {
		if !n.leaving && !p.ready(n) {
			p.noteAbsent(nil, n.Broker)
			all = false
		}
	}
	return all
}

// rebalance spreads each partition over the racks, relieves full disks, and evens out replicas, bytes and leaders, in that
// order. No step undoes an earlier one. keeps I4
func (p *planner) rebalance() {
	var open []*node
	for _, n := range p.nodes {
		n.topics = map[*metadata.Topic]int{}
		if n.takesReplicas() {
			open = append(open, n)
		}
	}
	var settled []*entry
	for _, e := range p.entries {
		if !e.Reassigning() && e.Leader >= 0 {
			settled = append(settled, e)
		}
		e.fixed = e.fixed || e.blocksWrites()
		for _, n := range e.nodes {
			n.topics[e.Topic]++
			if !e.fixed {
				n.movable = append(n.movable, e)
			}
		}
	}
	p.spreadRacks(open)
	receivers := slices.DeleteFunc(slices.Clone(open), func(n *node) bool { return n.Load.room(p.DiskPercent) < 0 })
	for _, n := range p.nodes {
		p.relieveFullDisk(n, receivers)
	}
	for moved := true; moved; {
		p.equalize(receivers, func(n *node) int64 { return int64(n.replicaCount) }, toleranceOf(p.meanCount, 1), p.shiftReplica)
		moved = p.equalize(receivers, func(n *node) int64 { return n.bytes }, toleranceOf(p.meanBytes, bytesNegligible), p.shiftBytes)
	}
	p.evenLeaders(settled)
	for _, e := range settled {
		if e.nodes[0].ID != e.Leader {
			p.assign(e, e.nodes)
		}
	}
	for _, n := range open {
		p.Directories = append(p.Directories, n.Load.PlanDirectories(p.DiskPercent)...)
	}
}

// trackReplica keeps movable and topics up to date when the node gains or loses a partition.
func (n *node) trackReplica(e *entry, sign int) {
	n.topics[e.Topic] += sign
	i := sort.Search(len(n.movable), func(i int) bool { return n.movable[i].rank >= e.rank })
	if sign > 0 {
		n.movable = slices.Insert(n.movable, i, e)
	} else {
		n.movable = slices.Delete(n.movable, i, i+1)
	}
}

func (p *planner) move(e *entry, from, to *node) {
	nodes := slices.Clone(e.nodes)
	nodes[slices.Index(nodes, from)] = to
	p.assign(e, nodes)
}

// keepsRacks reports whether a replica can go to a rack without making the partition's racks less even. keeps I3
func (e *entry) keepsRacks(from *node, rack int) bool {
	return from.rack == rack || inRack(e.nodes, rack) < inRack(e.nodes, from.rack)
}

func (e *entry) canMove(from, to *node) bool {
	return !slices.Contains(e.nodes, to) && e.keepsRacks(from, to.rack) && to.hasRoomFor(e, to.margin)
}

// cheapest returns the suitable node with the lowest cost for the partition, or nil.
func (p *planner) cheapest(e *entry, nodes []*node, suitable func(*node) bool) (best *node) {
	for _, n := range nodes {
		if suitable(n) && (best == nil || p.cost(n, e) < p.cost(best, e)) {
			best = n
		}
	}
	return best
}

// spreadRacks moves a partition's replicas from a rack that has several of them to a rack that has at least two fewer.
func (p *planner) spreadRacks(open []*node) {
	for _, e := range slices.Backward(p.entries) {
		for p.racks > 1 && !e.fixed && racksOf(e.nodes) < len(e.nodes) {
			from := slices.MaxFunc(e.nodes, func(a, b *node) int {
				return cmp.Or(inRack(e.nodes, a.rack)-inRack(e.nodes, b.rack), cmp.Compare(p.cost(a, e), p.cost(b, e)))
			})
			crowded := inRack(e.nodes, from.rack)
			to := p.cheapest(e, open, func(n *node) bool { return inRack(e.nodes, n.rack)+1 < crowded && e.canMove(from, n) })
			if to == nil {
				break
			}
			p.move(e, from, to)
		}
	}
}

// relieveFullDisk moves replicas away from a broker until it is within balancer.disk.percent.
func (p *planner) relieveFullDisk(from *node, open []*node) {
	excess := from.Load.excess(p.DiskPercent)
	if excess <= 0 {
		return
	}
	// The broker's total space does not change when a replica leaves, so limit is the most that it may hold.
	limit := from.Load.Bytes() - excess
	for from.bytes > limit {
		e := from.replicaNearSize(from.bytes-limit, 1, math.MaxInt64, nil, func(e *entry) bool {
			return slices.ContainsFunc(open, func(n *node) bool { return e.canMove(from, n) })
		})
		if e == nil {
			return
		}
		to := p.cheapest(e, open, func(n *node) bool { return e.canMove(from, n) })
		p.move(e, from, to)
	}
}

// equalize shifts load from the most loaded nodes to the least loaded ones. It ends when all nodes that can exchange replicas differ by
// at most within. It reports whether anything moved.
func (p *planner) equalize(open []*node, load func(*node) int64, within int64, shift func(from, to *node) bool) (moved bool) {
	type route struct {
		from *node
		rack int
	}
	passable, failed, done := map[route]bool{}, map[[2]*node]bool{}, map[*node]bool{}
	try := func(from, to *node) bool {
		r := route{from, to.rack}
		if _, known := passable[r]; !known {
			passable[r] = slices.ContainsFunc(from.movable, func(e *entry) bool { return e.keepsRacks(from, to.rack) })
		}
		if !passable[r] || failed[[2]*node{from, to}] {
			return false
		}
		ok := shift(from, to)
		if !ok {
			failed[[2]*node{from, to}] = true
		}
		return ok
	}
	nodes := slices.Clone(open)
next:
	for {
		slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Or(cmp.Compare(load(a), load(b)), cmp.Compare(a.bytes, b.bytes)) })
		for _, to := range nodes {
			if done[to] {
				continue
			}
			for _, from := range slices.Backward(nodes) {
				if load(from)-load(to) <= within {
					break
				}
				if try(from, to) {
					moved = true
					continue next
				}
			}
			done[to] = true
		}
		return moved
	}
}

// shiftReplica moves one replica. It picks a size at which the difference in bytes shrinks along with the difference in replicas.
func (p *planner) shiftReplica(from, to *node) bool {
	size := max(from.bytes-to.bytes, 0) / int64(from.replicaCount-to.replicaCount)
	e := from.replicaNearSize(size, 0, math.MaxInt64, to, func(e *entry) bool { return e.canMove(from, to) })
	if e != nil {
		p.move(e, from, to)
	}
	return e != nil
}

// shiftBytes moves one replica to reduce the difference in bytes. If that would make the replica counts less even, the receiver's
// smallest replica moves the other way.
func (p *planner) shiftBytes(from, to *node) bool {
	var back *entry
	var returned int64
	if from.replicaCount <= to.replicaCount {
		back = to.replicaNearSize(0, 0, math.MaxInt64, from, func(e *entry) bool { return e.canMove(to, from) })
		if back == nil {
			return false
		}
		returned = back.Bytes
	}
	gap, mean := from.bytes-to.bytes, int64(p.meanBytes)
	size := gap / 2
	if from.bytes > mean && to.bytes < mean {
		size = min(from.bytes-mean, mean-to.bytes)
	}
	// A move is worth its traffic only if it gains a sixteenth of the gap or a quarter of an average replica. A swap must also gain at
	// least the bytes that it sends back.
	least := max(min(gap/16, int64(p.meanBytes/p.meanCount)/4), returned, 1)
	e := from.replicaNearSize(returned+size, returned+least, returned+gap-gap/8, to, func(e *entry) bool { return e.canMove(from, to) })
	if e == nil {
		return false
	}
	p.move(e, from, to)
	if back != nil {
		p.move(back, to, from)
	}
	return true
}

// choicesMax is how many replicas of about the right size are compared by topic.
const choicesMax = 16

// replicaNearSize returns the suitable replica whose size is closest to size and between least and most, or nil. If to is not nil, it
// prefers among replicas of about that size a topic of which to has few replicas.
func (n *node) replicaNearSize(size, least, most int64, to *node, suitable func(*entry) bool) (best *entry) {
	size = min(max(size, least), most)
	above := sort.Search(len(n.movable), func(i int) bool { return n.movable[i].Bytes >= size })
	below, choices, reach := above-1, 0, int64(math.MaxInt64)
	surplus := func(e *entry) int { return n.topics[e.Topic] - to.topics[e.Topic] }
	for choices < choicesMax {
		hasBelow := below >= 0 && n.movable[below].Bytes >= least
		hasAbove := above < len(n.movable) && n.movable[above].Bytes <= most
		var e *entry
		switch {
		case hasBelow && (!hasAbove || size-n.movable[below].Bytes <= n.movable[above].Bytes-size):
			e = n.movable[below]
			below--
		case hasAbove:
			e = n.movable[above]
			above++
		default:
			return best
		}
		distance := max(e.Bytes-size, size-e.Bytes)
		switch {
		case distance > reach:
			return best
		case !suitable(e):
		case to == nil:
			return e
		case best == nil:
			best = e
			reach = distance + max(size/8, bytesNegligible/16)
			choices = 1
		default:
			choices++
			if surplus(e) > surplus(best) {
				best = e
			}
		}
	}
	return best
}
