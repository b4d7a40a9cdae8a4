package share

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
)

// assignSimple is the "simple" assignor of share groups. Topics with the same subscribers form a pool, and each pool is spread
// over its subscribers.
func assignSimple(members []assignment.Member, assignable assignment.Set) map[string]assignment.Set {
	topics, subscribers := assignment.Subscribers(members)
	pools := map[string][]Partition{}
	for _, t := range topics {
		key := fmt.Sprint(subscribers[t.ID])
		for _, e := range assignable.Of(t.ID) {
			pools[key] = append(pools[key], Partition{t.ID, e.Number})
		}
	}
	given := make([]assignment.Builder, len(members))
	for _, pool := range pools {
		for i, holders := range spread(pool, members, subscribers[pool[0].TopicID]) {
			for _, m := range holders {
				given[m].Add(pool[i].TopicID, pool[i].Partition, 0)
			}
		}
	}
	return assignment.Targets(members, given)
}

// spread returns the members of each partition. All partitions get the same number: the lowest that leaves no subscriber
// idle. Members keep their partitions up to an even share.
func spread(pool []Partition, members []assignment.Member, subscribers []int) [][]int {
	sharing := (len(subscribers) + len(pool) - 1) / len(pool)
	quota, extra := sharing*len(pool)/len(subscribers), sharing*len(pool)%len(subscribers)
	holders, load := make([][]int, len(pool)), make([]int, len(members))
	for i, p := range pool {
		for _, m := range subscribers {
			if len(holders[i]) == sharing || load[m] >= quota+min(extra, 1) || !members[m].Previous.Has(p.TopicID, p.Partition) {
				continue
			}
			holders[i] = append(holders[i], m)
			load[m]++
			if load[m] > quota {
				extra--
			}
		}
	}
	for i := range pool {
		for len(holders[i]) < sharing {
			lightest := -1
			for _, m := range subscribers {
				if (lightest < 0 || load[m] < load[lightest]) && !slices.Contains(holders[i], m) {
					lightest = m
				}
			}
			holders[i] = append(holders[i], lightest)
			load[lightest]++
		}
	}
	return holders
}
