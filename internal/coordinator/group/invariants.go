package group

import (
	"github.com/quire-log/quire/internal/base/invariants"
)

// checkedMax bounds the groups and timers that one check visits, so that a test with many of them stays fast.
const checkedMax = 32

// checkInvariants runs between events.
func (s *Shard) checkInvariants() {
	for i, t := range s.timers[:min(len(s.timers), checkedMax)] {
		invariants.Check(t.index == i+1 && !t.due.After(t.deadline) && !t.due.Before(s.timers[max(i-1, 0)/2].due), "group I3: timer %d would fire late", i)
	}
	left := checkedMax
	for _, g := range s.groups {
		invariants.Check(g.classic == nil || g.consumer == nil, "group I1: %s is both a classic and a consumer group", g.name)
		if g.classic != nil {
			g.classic.checkInvariants()
		}
		if g.consumer != nil && len(g.consumer.members) <= checkedMax {
			g.consumer.checkInvariants()
		}
		if left--; left == 0 {
			return
		}
	}
}

func (c *classicGroup) checkInvariants() {
	name, joins := c.g.name, 0
	for _, m := range c.members {
		if m.join != nil {
			joins++
		}
		invariants.Check(c.byID[m.id] == m, "group I2: %s cannot find its member %s", name, m.id)
		invariants.Check(m.sync == nil || c.state == stateCompleting, "group I3: %s is %s and holds a SyncGroup", name, c.state)
	}
	invariants.Check(len(c.byID) == len(c.members), "group I2: %s has %d members and %d ids", name, len(c.members), len(c.byID))
	invariants.Check(joins == c.waitingJoins, "group I3: %s holds %d JoinGroups and counts %d", name, joins, c.waitingJoins)
	invariants.Check(joins == 0 || c.state == statePreparing && c.rebalance.index != 0, "group I3: %s is %s, and no timer answers its JoinGroups", name, c.state)
}

func (c *consumerGroup) checkInvariants() {
	name := c.g.name
	invariants.Check(c.assignmentEpoch <= c.epoch, "group I1: %s has epoch %d and an assignment for %d", name, c.epoch, c.assignmentEpoch)
	for id, m := range c.members {
		invariants.Check(m.epoch <= c.epoch, "group I1: %s has epoch %d, and its member %s has %d", name, c.epoch, id, m.epoch)
		for _, held := range []partitions{m.assigned, m.revoking} {
			for _, t := range held.target() {
				for _, p := range t.Partitions {
					owner := c.owners[t.TopicID][p]
					invariants.Check(owner == id, "group I1: in %s, %s holds partition %d of %s, whose owner is %q", name, id, p, t.TopicID, owner)
				}
			}
		}
	}
}
