package balancer

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A Plan is what remains to be done for a cluster's operations.
type Plan struct {
	// Moves are in the order in which they should start. They do not include running ones.
	Moves       []Move
	Directories []DirectoryMove
	// Obstacles keep a part of the work from being planned.
	Obstacles []Obstacle
	// Risks are effects of the moves that an operator has to accept.
	Risks []Obstacle
}

// A Move gives a partition other replicas, or another order of them. Its first replica then becomes the leader.
type Move struct {
	*Partition
	To []int32
}

// Added returns the brokers that have to copy the partition.
func (m Move) Added() []int32 { return without(m.To, m.Replicas) }

// LeaderOnly reports whether the partition keeps its brokers.
func (m Move) LeaderOnly() bool { return len(m.To) == len(m.Replicas) && len(m.Added()) == 0 }

func without(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}

// An Obstacle is a cause with its fix.
type Obstacle struct {
	Cause string `json:"cause"`
	Fix   string `json:"fix"`
	// Partitions is how many it concerns, and Example the first of them.
	Partitions int    `json:"partitions,omitempty"`
	Example    string `json:"example,omitempty"`
}

// obstaclesMax bounds a list of obstacles.
const obstaclesMax = 20

// note adds an obstacle to a list, or counts it there. p may be nil.
func note(list *[]Obstacle, p *Partition, cause, fix string) {
	i := slices.IndexFunc(*list, func(o Obstacle) bool { return o.Cause == cause })
	if i < 0 {
		if i = len(*list); i == obstaclesMax {
			return
		}
		*list = append(*list, Obstacle{Cause: cause, Fix: fix})
	}
	if o := &(*list)[i]; p != nil {
		if o.Partitions++; o.Example == "" {
			o.Example = p.Name()
		}
	}
}

// A node is a broker as it is after the moves that are planned so far.
type node struct {
	*Broker
	rack         int // an index
	leaving      bool
	count, leads int
	bytes        int64
	// room is what it can still take, up to balancer.disk.percent. Moves away from it do not count, since they may finish last.
	room, largestRoom int64
	margin            int64 // the part of room that a rebalance leaves free

	movable []*entry // by rank; only a rebalance keeps it
	topics  map[*metadata.Topic]int
}

// An entry is a partition as it is after the moves that are planned so far.
type entry struct {
	*Partition
	nodes   []*node
	rank    int  // its place by size
	fixed   bool // it cannot be moved now
	changed bool
}

type planner struct {
	*Cluster
	Plan
	nodes   []*node
	entries []*entry // by rank
	changed []*entry
	racks   int
	// meanCount and meanBytes are per broker that stays.
	meanCount, meanBytes float64
}

// Plan plans the cluster's operations. keeps I1
func (c *Cluster) Plan() Plan {
	if !c.Operations.MovesData() && !slices.ContainsFunc(c.Brokers, func(b *Broker) bool { return b.Dead }) {
		return Plan{}
	}
	p := newPlanner(c)
	for _, e := range slices.Backward(p.entries) { // the largest are the hardest to place
		p.complete(e)
	}
	if c.Operations.Rebalance && p.mayRebalance() {
		p.rebalance()
	} else {
		p.evenLeaders(p.changed)
	}
	p.spreadSuccessors()
	for _, e := range p.changed {
		m := Move{Partition: e.Partition}
		for _, n := range e.nodes {
			m.To = append(m.To, n.ID)
		}
		if !slices.Equal(m.To, e.Target()) || m.To[0] != e.Leader && slices.Contains(e.ISR, m.To[0]) {
			p.Moves = append(p.Moves, m)
		}
	}
	return p.Plan
}

func newPlanner(c *Cluster) *planner {
	p := &planner{Cluster: c}
	byID, racks, staying := map[int32]*node{}, map[string]int{}, 0.0
	for _, b := range c.Brokers {
		if _, ok := racks[b.Rack]; !ok {
			racks[b.Rack] = len(racks)
		}
		n := &node{Broker: b, rack: racks[b.Rack], leaving: c.Leaving(b.ID), room: b.Load.room(c.DiskPercent), largestRoom: b.Load.largestRoom(c.DiskPercent)}
		n.margin = n.room - b.Load.room(c.DiskPercent-marginPercent)
		if byID[b.ID], p.nodes = n, append(p.nodes, n); n.candidate() {
			staying++
		}
	}
	p.racks = len(racks)

	// Equal sizes are in a fixed order that mixes the topics.
	type key struct {
		bytes int64
		hash  uint32
		index int32
	}
	keys, replicas := make([]key, len(c.Partitions)), 0
	for i := range c.Partitions {
		part := &c.Partitions[i]
		keys[i] = key{part.Bytes, uint32((binary.BigEndian.Uint64(part.Topic.ID[:]) + uint64(part.Number)) * 0x9e3779b97f4a7c15 >> 32), int32(i)}
		replicas += len(part.Replicas)
	}
	slices.SortFunc(keys, func(a, b key) int {
		return cmp.Or(cmp.Compare(a.bytes, b.bytes), cmp.Compare(a.hash, b.hash), cmp.Compare(a.index, b.index))
	})
	entries, nodes := make([]entry, len(keys)), make([]*node, 0, replicas)
	for rank, k := range keys {
		e := &entries[rank]
		e.Partition, e.rank = &c.Partitions[k.index], rank
		e.fixed = e.Reassigning() || e.Leader < 0
		first := len(nodes)
		for _, id := range e.Target() {
			n := byID[id]
			nodes, n.count, n.bytes = append(nodes, n), n.count+1, n.bytes+e.Bytes
			if slices.Contains(e.Adding, id) {
				n.room -= c.missing(e.Partition, id)
			}
		}
		e.nodes = nodes[first:len(nodes):len(nodes)]
		e.nodes[0].leads++
		p.entries = append(p.entries, e)
		p.meanCount += float64(len(e.nodes)) / max(staying, 1)
		p.meanBytes += float64(len(e.nodes)) * float64(e.Bytes) / max(staying, 1)
	}
	return p
}

// candidate reports whether the node may get replicas, now or once it is up.
func (n *node) candidate() bool { return n.Registered && !n.leaving && !n.Cordoned }

// ready reports whether the node can copy a replica now. One in maintenance may stop at any time.
func (p *planner) ready(n *node) bool {
	return n.Up && !slices.Contains(p.Operations.Maintenance, n.ID)
}

// fits reports whether the node has room for a partition, and that much to spare. keeps I2
func (n *node) fits(e *entry, spare int64) bool {
	return slices.Contains(e.Replicas, n.ID) || e.Bytes <= min(n.room-spare, n.largestRoom) && !n.Load.failed(e.Partition)
}

// assign gives a partition new replicas.
func (p *planner) assign(e *entry, nodes []*node) {
	e.nodes[0].leads--
	nodes[0].leads++
	account := func(some, others []*node, sign int) {
		for _, n := range some {
			if slices.Contains(others, n) {
				continue
			}
			n.count, n.bytes = n.count+sign, n.bytes+int64(sign)*e.Bytes
			if !slices.Contains(e.Replicas, n.ID) {
				n.room -= int64(sign) * e.Bytes
			}
			if n.topics != nil {
				n.track(e, sign)
			}
		}
	}
	account(e.nodes, nodes, -1)
	account(nodes, e.nodes, +1)
	if e.nodes = nodes; !e.changed {
		e.changed, p.changed = true, append(p.changed, e)
	}
}

func inRack(nodes []*node, rack int) (count int) {
	for _, n := range nodes {
		if n.rack == rack {
			count++
		}
	}
	return count
}

func racksOf(nodes []*node) (count int) {
	for i, n := range nodes {
		if inRack(nodes[:i], n.rack) == 0 {
			count++
		}
	}
	return count
}

// cost is by how much a partition would raise the imbalance of replicas and bytes on a node.
func (p *planner) cost(n *node, e *entry) float64 {
	count, bytes := max(p.meanCount, 1), max(p.meanBytes, bytesNegligible)
	return float64(n.count)/(count*count) + float64(n.bytes)*float64(e.Bytes)/(bytes*bytes)
}
