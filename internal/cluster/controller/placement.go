package controller

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// checkAssignment checks the replicas that a client chose for a new partition. factor is how many the
// topic's other partitions have, 0 if there are none yet.
func checkAssignment(img *metadata.Image, partition int32, replicas []int32, factor int) error {
	if err := checkReplicas(img, replicas); err != nil {
		return err
	}
	if factor > 0 && len(replicas) != factor {
		return refuse(kerr.InvalidReplicaAssignment, fmt.Sprintf("The manual partition assignment includes a partition with %d "+
			"replica(s), but this is not consistent with previous partitions, which have %d replica(s).", len(replicas), factor))
	}
	if !slices.ContainsFunc(replicas, func(id int32) bool { return img.Broker(id).Active() }) {
		return refuse(kerr.InvalidReplicaAssignment, fmt.Sprintf("All brokers specified in the manual partition assignment for "+
			"partition %d are fenced or in controlled shutdown.", partition))
	}
	return nil
}

func checkReplicas(img *metadata.Image, replicas []int32) error {
	if len(replicas) == 0 {
		return refuse(kerr.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		if img.Broker(id) == nil {
			return refuse(kerr.InvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes broker %d, but no such broker is registered.", id))
		}
		if i > 0 && sorted[i-1] == id {
			return refuse(kerr.InvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes the broker %d more than once.", id))
		}
	}
	return nil
}

// A candidate is a broker that can take new replicas.
type candidate struct {
	id            int32
	rack          int // racks are numbered from 0
	inactive      int // 2 if it is fenced or stopping, 1 if it is in maintenance or unfit
	followerCount int // how many follower replicas the placer has given it
}

// A placer chooses the replicas of one topic. As in Kafka, fenced brokers count, so that topics can be created during a restart.
type placer struct {
	all, active []*candidate
	racks       int
	// successors counts the partitions by their first two replicas. The second takes over when the first fails.
	successors map[[2]int32]int
}

func newPlacer(img *metadata.Image) *placer {
	p := &placer{successors: map[[2]int32]int{}}
	racks, o := map[string]int{}, img.Operations()
	var avoided []*candidate
	for b := range img.BrokersForNewReplicas() {
		rack := *cmp.Or(b.Rack, new(string))
		if _, ok := racks[rack]; !ok {
			racks[rack] = len(racks)
		}
		c := &candidate{id: b.ID, rack: racks[rack], inactive: 2}
		p.all = append(p.all, c)
		switch {
		case !b.Active():
		case slices.Contains(o.Maintenance, b.ID), img.IsUnfit(b.ID):
			c.inactive = 1
			avoided = append(avoided, c)
		default:
			c.inactive = 0
			p.active = append(p.active, c)
		}
	}
	if len(p.active) == 0 {
		p.active = avoided
	}
	p.racks = len(racks)
	return p
}

// place chooses the replicas of new partitions. Leadership goes round-robin over the active brokers.
func place(img *metadata.Image, partitions, factor int) ([][]int32, error) {
	p := newPlacer(img)
	switch prefix := fmt.Sprintf("Unable to replicate the partition %d time(s): ", factor); {
	case len(p.active) == 0:
		return nil, refuse(kerr.InvalidReplicationFactor,
			prefix+"All brokers are currently fenced, or have all their log directories cordoned.")
	case factor > len(p.all):
		return nil, refuse(kerr.InvalidReplicationFactor, prefix+fmt.Sprintf("The target replication factor of %d cannot be reached "+
			"because only %d broker(s) are registered or some brokers have all their log directories cordoned.", factor, len(p.all)))
	}
	first := rand.IntN(len(p.active))
	assignments := make([][]int32, partitions)
	for n := range assignments {
		if n%len(p.active) == 0 { // shuffling breaks ties differently in each round and in each topic
			rand.Shuffle(len(p.all), func(i, j int) { p.all[i], p.all[j] = p.all[j], p.all[i] })
		}
		assignments[n] = p.replicas(p.active[(first+n)%len(p.active)], factor)
	}
	return assignments, nil
}

// replicas chooses the followers for a leader. It prefers the rack with the fewest replicas of the partition, then an active broker,
// then the broker with the fewest followers. The second replica is the follower that has been second to this leader least often.
func (p *placer) replicas(leader *candidate, factor int) []int32 {
	chosen, inRack := []*candidate{leader}, make([]int, p.racks)
	inRack[leader.rack]++
	timesSecond := func(c *candidate) int { return p.successors[[2]int32{leader.id, c.id}] }
	better := func(a, b *candidate) bool {
		if order := cmp.Or(inRack[a.rack]-inRack[b.rack], a.inactive-b.inactive, a.followerCount-b.followerCount); order != 0 {
			return order < 0
		}
		return len(chosen) == 1 && timesSecond(a) < timesSecond(b)
	}
	for len(chosen) < factor {
		var best *candidate
		for _, c := range p.all {
			if (best == nil || better(c, best)) && !slices.Contains(chosen, c) {
				best = c
			}
		}
		best.followerCount++
		inRack[best.rack]++
		chosen = append(chosen, best)
	}
	if followers := chosen[1:]; len(followers) > 0 {
		sameRack := func(c *candidate) int {
			if c.rack == leader.rack {
				return 1
			}
			return 0
		}
		slices.SortStableFunc(followers, func(a, b *candidate) int {
			return cmp.Or(sameRack(a)-sameRack(b), a.inactive-b.inactive, timesSecond(a)-timesSecond(b))
		})
		p.successors[[2]int32{leader.id, followers[0].id}]++
	}
	ids := make([]int32, len(chosen))
	for i, c := range chosen {
		ids[i] = c.id
	}
	return ids
}

// newPartition puts the active replicas in the ISR, and makes the first of them that is not in maintenance the leader.
func (c *Controller) newPartition(img *metadata.Image, topic kmeta.UUID, n int32, replicas []int32) *kmeta.PartitionRecord {
	p := &kmeta.PartitionRecord{PartitionID: n, TopicID: topic, Replicas: replicas, Leader: -1, ISR: []int32{}}
	maintenance := img.Operations().Maintenance
	for _, id := range replicas {
		b := img.Broker(id)
		if b.Active() {
			p.ISR = append(p.ISR, id)
		}
		if img.MetadataVersion() >= metadata.DirectoriesLevel {
			p.Directories = append(p.Directories, defaultDirectory(b))
		}
	}
	if candidates := append(excluding(p.ISR, maintenance), p.ISR...); len(candidates) > 0 {
		p.Leader = candidates[0]
	}
	c.setFirstLimits(img, p)
	return p
}

// defaultDirectory is where a broker will put a new replica. A broker with several directories chooses, and reports it.
func defaultDirectory(b *metadata.Broker) kmeta.UUID {
	if b == nil {
		return kmeta.UnassignedDirectory
	}
	usable := excluding(b.Directories, b.CordonedDirectories)
	if len(usable) != 1 {
		return kmeta.UnassignedDirectory
	}
	return usable[0]
}
