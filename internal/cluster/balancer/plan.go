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

// A Move changes the replicas of a partition, or only their order. The first replica of To then becomes the leader.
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

// An Obstacle is a reason why work cannot be done, together with advice for the operator.
type Obstacle struct {
	Cause string `json:"cause"`
	Fix   string `json:"fix"`
	// Partitions counts the affected partitions, and Example names the first one.
	Partitions int    `json:"partitions,omitempty"`
	Example    string `json:"example,omitempty"`
}

// obstaclesMax bounds a list of obstacles.
const obstaclesMax = 20

// addObstacle adds an obstacle to a list. If the list has that cause already, only the partition is counted. p may be nil.
func addObstacle(list *[]Obstacle, p *Partition, cause, fix string) {
	i := slices.IndexFunc(*list, func(o Obstacle) bool { return o.Cause == cause })
	if i < 0 {
		i = len(*list)
		if i == obstaclesMax {
			return
		}
		*list = append(*list, Obstacle{Cause: cause, Fix: fix})
	}
	if p == nil {
		return
	}
	o := &(*list)[i]
	o.Partitions++
	if o.Example == "" {
		o.Example = p.Name()
	}
}

// A node is the state of a broker after the moves that are planned so far.
type node struct {
	*Broker
	rack                      int // racks are numbered from 0
	leaving                   bool
	replicaCount, leaderCount int // its replicas, and the partitions whose preferred leader it is
	bytes                     int64
	// room is how many more bytes the broker can take within balancer.disk.percent. Moves away from the broker add no room, because
	// they may finish last.
	room, largestRoom int64
	margin            int64 // the part of room that a rebalance leaves free

	movable []*entry // sorted by rank; maintained only during a rebalance
	topics  map[*metadata.Topic]int
}

// An entry is the state of a partition after the moves that are planned so far.
type entry struct {
	*Partition
	nodes   []*node
	rank    int  // its index among all partitions, sorted by size
	fixed   bool // the partition cannot be moved now
	changed bool
}

// A planner builds one Plan. It applies each move to its nodes and entries, so that later moves take it into account.
type planner struct {
	*Cluster
	Plan
	nodes   []*node
	entries []*entry // sorted by size, the smallest first
	changed []*entry
	racks   int
	// meanCount and meanBytes are the mean number of replicas and of bytes per broker that takes replicas.
	meanCount, meanBytes float64
}

// Plan plans the cluster's operations. keeps I1
func (c *Cluster) Plan() Plan {
	if !c.Operations.MovesData() && !slices.ContainsFunc(c.Brokers, func(b *Broker) bool { return b.Dead }) {
		return Plan{}
	}
	p := newPlanner(c)
	for _, e := range slices.Backward(p.entries) { // large partitions go first, because they are the hardest to place
		p.planRequiredMove(e)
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
		replicasChange := !slices.Equal(m.To, e.Target())
		leaderChanges := m.To[0] != e.Leader && slices.Contains(e.ISR, m.To[0])
		if replicasChange || leaderChanges {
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
		n := &node{
			Broker: b, rack: racks[b.Rack], leaving: c.Leaving(b.ID), room: b.Load.room(c.DiskPercent),
			largestRoom: b.Load.largestRoom(c.DiskPercent),
		}
		n.margin = n.room - b.Load.room(c.DiskPercent-marginPercent)
		byID[b.ID] = n
		p.nodes = append(p.nodes, n)
		if n.takesReplicas() {
			staying++
		}
	}
	p.racks = len(racks)

	replicas := 0
	for i := range c.Partitions {
		replicas += len(c.Partitions[i].Replicas)
	}
	entries, nodes := make([]entry, len(c.Partitions)), make([]*node, 0, replicas)
	for rank, k := range sortBySize(c.Partitions) {
		e := &entries[rank]
		e.Partition, e.rank = &c.Partitions[k.index], rank
		e.fixed = e.Reassigning() || e.Leader < 0
		first := len(nodes)
		for _, id := range e.Target() {
			n := byID[id]
			nodes = append(nodes, n)
			n.replicaCount++
			n.bytes += e.Bytes
			if slices.Contains(e.Adding, id) {
				n.room -= c.bytesToCopy(e.Partition, id)
			}
		}
		e.nodes = nodes[first:len(nodes):len(nodes)]
		e.nodes[0].leaderCount++
		p.entries = append(p.entries, e)
		p.meanCount += float64(len(e.nodes)) / max(staying, 1)
		p.meanBytes += float64(len(e.nodes)) * float64(e.Bytes) / max(staying, 1)
	}
	return p
}

// A sizeKey is the sort key of the partition with that index.
type sizeKey struct {
	bytes int64
	hash  uint32
	index int32
}

// sortBySize orders partitions from the smallest to the largest. A hash orders those of equal size, so that the order is repeatable and
// mixes the topics.
func sortBySize(partitions []Partition) []sizeKey {
	keys := make([]sizeKey, len(partitions))
	for i := range partitions {
		p := &partitions[i]
		hash := (binary.BigEndian.Uint64(p.Topic.ID[:]) + uint64(p.Number)) * 0x9e3779b97f4a7c15 >> 32
		keys[i] = sizeKey{p.Bytes, uint32(hash), int32(i)}
	}
	slices.SortFunc(keys, func(a, b sizeKey) int {
		return cmp.Or(cmp.Compare(a.bytes, b.bytes), cmp.Compare(a.hash, b.hash), cmp.Compare(a.index, b.index))
	})
	return keys
}

// takesReplicas reports whether the node may get replicas, now or once it is up.
func (n *node) takesReplicas() bool { return n.Registered && !n.leaving && !n.Cordoned }

// ready reports whether the node can copy a replica now. A node in maintenance cannot, because it may stop at any time.
func (p *planner) ready(n *node) bool {
	return n.Up && !slices.Contains(p.Operations.Maintenance, n.ID)
}

// hasRoomFor reports whether the node can take a replica of the partition and still have spare bytes of room. keeps I2
func (n *node) hasRoomFor(e *entry, spare int64) bool {
	if slices.Contains(e.Replicas, n.ID) {
		return true
	}
	return e.Bytes <= min(n.room-spare, n.largestRoom) && !n.Load.logOffline(e.Partition)
}

// assign gives a partition new replicas.
func (p *planner) assign(e *entry, nodes []*node) {
	e.nodes[0].leaderCount--
	nodes[0].leaderCount++
	account := func(some, others []*node, sign int) {
		for _, n := range some {
			if slices.Contains(others, n) {
				continue
			}
			n.replicaCount += sign
			n.bytes += int64(sign) * e.Bytes
			if !slices.Contains(e.Replicas, n.ID) {
				n.room -= int64(sign) * e.Bytes
			}
			if n.topics != nil {
				n.trackReplica(e, sign)
			}
		}
	}
	account(e.nodes, nodes, -1)
	account(nodes, e.nodes, +1)
	e.nodes = nodes
	if !e.changed {
		e.changed = true
		p.changed = append(p.changed, e)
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

// cost measures how much a replica of the partition on that node would increase the imbalance of replicas and bytes.
func (p *planner) cost(n *node, e *entry) float64 {
	count, bytes := max(p.meanCount, 1), max(p.meanBytes, bytesNegligible)
	return float64(n.replicaCount)/(count*count) + float64(n.bytes)*float64(e.Bytes)/(bytes*bytes)
}
