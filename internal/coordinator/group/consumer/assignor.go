package consumer

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/kmeta"
)

// assignors are the server-side assignors by name. Each assigns every partition of a subscribed topic to one subscriber.
var assignors = map[string]func([]assignment.Member) map[string]assignment.Set{"uniform": assignUniform, "range": assignRange}

// inOrder puts static members first, by instance id, then the others by member id: an order that lasts across restarts.
func inOrder(members []assignment.Member) []assignment.Member {
	return slices.SortedFunc(slices.Values(members), func(a, b assignment.Member) int {
		switch {
		case a.Instance != "" && b.Instance != "":
			return cmp.Compare(a.Instance, b.Instance)
		case a.Instance != "":
			return -1
		case b.Instance != "":
			return 1
		}
		return cmp.Compare(a.ID, b.ID)
	})
}

// assignRange gives each subscriber of a topic a contiguous range of its partitions. Members with the same subscription get
// the same partition numbers of topics that have equal partition counts.
func assignRange(members []assignment.Member) map[string]assignment.Set {
	members = inOrder(members)
	given := make([]assignment.Builder, len(members))
	topics, by := assignment.Subscribers(members)
	for _, t := range topics {
		who := by[t.ID]
		each, more := len(t.Partitions)/len(who), len(t.Partitions)%len(who)
		next := 0
		for n, i := range who {
			count := each
			if n < more {
				count++
			}
			for range count {
				given[i].Add(t.ID, int32(next), 0)
				next++
			}
		}
	}
	return assignment.Targets(members, given)
}

// assignUniform balances partition counts as far as the subscriptions allow, and keeps previous assignments where it can.
func assignUniform(members []assignment.Member) map[string]assignment.Set {
	members = inOrder(members)
	topics, by := assignment.Subscribers(members)
	total := 0
	for _, t := range topics {
		total += len(t.Partitions)
	}
	load := make([]int, len(members))
	owner := map[kmeta.UUID][]int{} // the index of each partition's member, or -1 while it is unassigned
	equal := !slices.ContainsFunc(members, func(m assignment.Member) bool { return len(m.Topics) != len(topics) })
	quota, more := total, 0
	if equal && len(members) > 0 {
		quota, more = total/len(members), total%len(members)
	}
	for _, t := range topics {
		owner[t.ID] = slices.Repeat([]int{-1}, len(t.Partitions))
	}
	for i, m := range members { // keep previous assignments, up to the quota
		m.Previous.Each(func(topic kmeta.UUID, partition, _ int32) bool {
			if m.Topics[topic] == nil || int(partition) >= len(owner[topic]) || owner[topic][partition] >= 0 {
				return true
			}
			switch {
			case load[i] < quota:
			case load[i] == quota && more > 0:
				more--
			default:
				return true
			}
			owner[topic][partition] = i
			load[i]++
			return true
		})
	}
	lightest := func(who []int) int {
		best := who[0]
		for _, i := range who[1:] {
			if load[i] < load[best] {
				best = i
			}
		}
		return best
	}
	for _, t := range topics { // assign the remaining partitions
		for p := range t.Partitions {
			if owner[t.ID][p] < 0 {
				i := lightest(by[t.ID])
				owner[t.ID][p] = i
				load[i]++
			}
		}
	}
	// With different subscriptions, keeping assignments may leave the loads uneven, so partitions are moved. The loop ends because
	// each move lowers the sum of the squares of the loads.
	for moved := !equal; moved; {
		moved = false
		for _, t := range topics {
			for p := range t.Partitions {
				from, to := owner[t.ID][p], lightest(by[t.ID])
				if load[from] > load[to]+1 {
					owner[t.ID][p] = to
					load[from]--
					load[to]++
					moved = true
				}
			}
		}
	}
	given := make([]assignment.Builder, len(members))
	for _, t := range topics {
		for p, i := range owner[t.ID] {
			given[i].Add(t.ID, int32(p), 0)
		}
	}
	return assignment.Targets(members, given)
}
