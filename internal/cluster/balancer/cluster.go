package balancer

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Settings are the balancer.* configs.
type Settings struct {
	Auto        bool
	DeadAfter   time.Duration
	DiskPercent int64
	Throttle    int64 // bytes per second; a running operation may override the config
}

// SettingsOf resolves the settings from the dynamic configs in img and from static, which is server.properties.
func SettingsOf(img *metadata.Image, static map[string]string) Settings {
	l := config.Layers{DynamicDefault: img.Configs(metadata.BrokerResource, ""), Static: static}
	return Settings{
		Auto:        l.Of("balancer.auto.enable").Bool(),
		DeadAfter:   l.Of("balancer.dead.broker.ms").Duration(time.Millisecond),
		DiskPercent: l.Of("balancer.disk.percent").Int64(),
		Throttle:    cmp.Or(img.Operations().Throttle, l.Of("balancer.throttle.bytes.per.second").Int64()),
	}
}

// A Cluster is a snapshot of everything that the balancer plans with.
type Cluster struct {
	Settings
	Operations metadata.Operations
	Brokers    []*Broker // sorted by id
	Partitions []Partition
	Quorum     Quorum
	Machines   map[string][]int32 // the nodes of each machine, as far as they are known
}

// A Broker is a broker that is registered, or that some partition lists as a replica.
type Broker struct {
	ID         int32
	Rack       string
	Registered bool
	Up         bool
	Cordoned   bool  // none of its directories takes new replicas
	Dead       bool  // it has been down for so long that its replicas are replaced
	Unwritable bool  // one of its disks takes no writes; its replicas stay in the ISR until a write waits for them
	Load       *Load // nil if the broker has not reported its load
}

// A Partition is one partition's metadata and size.
type Partition struct {
	*metadata.Partition
	Topic  *metadata.Topic
	Number int32
	Bytes  int64 // the size of its largest replica
	MinISR int
	Own    bool // the balancer started its reassignment
	// Offline are the brokers that have lost the directory of their replica. It is set only during a reassignment.
	Offline []int32
}

// Name returns TOPIC-PARTITION.
func (p *Partition) Name() string { return fmt.Sprintf("%s-%d", p.Topic.Name, p.Number) }

// requiredISR returns how many replicas must be in sync for writes with acks=all, if the partition has that many replicas.
func (p *Partition) requiredISR(replicas int) int { return min(p.MinISR, replicas) }

// Observe builds a Cluster from the metadata and the brokers' load reports. The caller sets Cluster.Quorum.
func Observe(img *metadata.Image, s Settings, loads map[int32]*Load, minISR func(topic string) int) *Cluster {
	c := &Cluster{Settings: s, Operations: img.Operations(), Partitions: make([]Partition, 0, img.PartitionCount())}
	known := map[int32]bool{}
	for b := range img.Brokers() {
		known[b.ID] = true
		c.Brokers = append(c.Brokers, &Broker{
			ID: b.ID, Rack: *cmp.Or(b.Rack, new("")), Registered: true, Up: b.Active(), Cordoned: b.Cordoned(), Load: loads[b.ID],
		})
	}
	own, first := map[*metadata.Partition]bool{}, map[string]int{}
	for _, m := range img.BalancerMoves() {
		own[m.Topic.Partitions[m.Partition]] = true
	}
	for t := range img.Topics() {
		first[t.Name] = len(c.Partitions)
		required := minISR(t.Name)
		for n, p := range t.Partitions {
			c.Partitions = append(c.Partitions, Partition{
				Partition: p, Topic: t, Number: int32(n), MinISR: required, Own: p.Reassigning() && own[p],
			})
			for _, id := range p.Replicas {
				if p.Reassigning() && img.Broker(id) != nil && !img.Broker(id).HasOnline(p.Directory(id)) {
					last := &c.Partitions[len(c.Partitions)-1]
					last.Offline = append(last.Offline, id)
				}
				if !known[id] {
					known[id] = true
					c.Brokers = append(c.Brokers, &Broker{ID: id})
				}
			}
		}
	}
	slices.SortFunc(c.Brokers, func(a, b *Broker) int { return cmp.Compare(a.ID, b.ID) })
	c.addLoads(img, loads, first)
	return c
}

// addLoads takes the partitions' sizes and the disks' state from the load reports. first has the index of each topic's partition 0 in
// c.Partitions.
func (c *Cluster) addLoads(img *metadata.Image, loads map[int32]*Load, first map[string]int) {
	for id, load := range loads {
		for _, d := range load.Directories {
			if b := c.Broker(id); b != nil && d.Unwritable {
				b.Unwritable = true
			}
			for name, sizes := range d.Sizes {
				t := img.Topic(name)
				for n, size := range sizes {
					if t != nil && n >= 0 && int(n) < len(t.Partitions) {
						p := &c.Partitions[first[name]+int(n)]
						p.Bytes = max(p.Bytes, size)
					}
				}
			}
		}
	}
}

// Broker returns the broker with that id, or nil.
func (c *Cluster) Broker(id int32) *Broker {
	if i, ok := slices.BinarySearchFunc(c.Brokers, id, func(b *Broker, id int32) int { return cmp.Compare(b.ID, id) }); ok {
		return c.Brokers[i]
	}
	return nil
}

// Leaving reports whether a broker is to lose all its replicas.
func (c *Cluster) Leaving(id int32) bool {
	b := c.Broker(id)
	return (b != nil && b.Dead) || slices.Contains(c.Operations.Decommission, id)
}

// bytesToCopy returns how many bytes of a partition a new replica on that broker still has to copy.
func (c *Cluster) bytesToCopy(p *Partition, id int32) int64 {
	if slices.Contains(p.ISR, id) {
		return 0
	}
	return max(p.Bytes-c.Broker(id).Load.replicaSize(p), 0)
}

// diskFault returns the disk problem that keeps a broker's replica out of the ISR during a reassignment, or "" if there is none.
func (c *Cluster) diskFault(p *Partition, id int32) string {
	switch {
	case slices.Contains(p.ISR, id):
	case slices.Contains(p.Offline, id):
		return "is offline or cannot be written"
	case c.Broker(id).Load.lacksSpace(p, c.bytesToCopy(p, id)):
		return "is too full"
	}
	return ""
}

// A Quorum is the controller quorum as its leader sees it.
type Quorum struct {
	Leader  int32   `json:"leader"`
	Dynamic bool    `json:"dynamic"` // its voters can change
	Voters  []Voter `json:"voters"`
}

// A Voter is a member of the quorum.
type Voter struct {
	ID        int32      `json:"id"`
	Up        bool       `json:"up"`
	Directory kmeta.UUID `json:"-"`
	// Stalled means that its metadata disk hangs. It still counts as up until a write waits for it, but no majority can rely on it.
	Stalled bool `json:"stalled,omitempty"`
}

// voterSilenceMax is how long a voter may be silent or behind, and still count as up.
const voterSilenceMax = 3 * time.Second

// QuorumOf builds a Quorum from a DescribeQuorum response. A voter whose broker is fenced counts as down, because the controller fences
// a broker sooner than the quorum notices its silence.
func QuorumOf(img *metadata.Image, r *kmsg.DescribeQuorumResponseTopicPartition, dynamic bool) Quorum {
	q := Quorum{Leader: r.LeaderID, Dynamic: dynamic}
	var now int64 // the latest fetch stands in for the leader's current time
	for _, v := range r.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
	}
	for _, v := range r.CurrentVoters {
		recent := func(at int64) bool { return now-at <= voterSilenceMax.Milliseconds() }
		b := img.Broker(v.ReplicaID)
		caughtUp := v.LogEndOffset >= r.HighWatermark || recent(v.LastCaughtUpTimestamp)
		fenced := b != nil && b.Fenced
		up := recent(v.LastFetchTimestamp) && caughtUp && !fenced && !Replaced(r, v)
		q.Voters = append(q.Voters, Voter{ID: v.ReplicaID, Up: up || v.ReplicaID == r.LeaderID, Directory: v.ReplicaDirectoryID})
	}
	slices.SortFunc(q.Voters, func(a, b Voter) int { return cmp.Compare(a.ID, b.ID) })
	return q
}

// Replaced reports whether a voter's node now runs with another metadata directory, which makes the node an observer.
func Replaced(r *kmsg.DescribeQuorumResponseTopicPartition, voter kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
	return slices.ContainsFunc(r.Observers, func(o kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
		sameNodeOtherDisk := o.ReplicaID == voter.ReplicaID && o.ReplicaDirectoryID != voter.ReplicaDirectoryID
		return sameNodeOtherDisk && o.LastFetchTimestamp > voter.LastFetchTimestamp
	})
}

// Votes reports whether a node is a voter.
func (q Quorum) Votes(id int32) bool {
	return slices.ContainsFunc(q.Voters, func(v Voter) bool { return v.ID == id })
}

// Spare returns how many more voters may fail after the given voters are removed or stopped. The result is negative without a majority.
func (q Quorum) Spare(removed, stopped []int32) int {
	voters, up := 0, 0
	for _, v := range q.Voters {
		if slices.Contains(removed, v.ID) {
			continue
		}
		voters++
		if v.Up && !v.Stalled && !slices.Contains(stopped, v.ID) {
			up++
		}
	}
	return up - (voters/2 + 1)
}
