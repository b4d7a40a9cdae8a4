package consumer

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// forcedGrace is how long a forced rebalance waits for a member, beyond two heartbeat intervals.
const forcedGrace = 3 * time.Second

// A forcedRebalance has emptied the target of an assignment epoch.
type forcedRebalance struct {
	epoch    int32
	deadline time.Time // a member that is silent until then keeps its partitions
	// target is the one from before. The next one sticks to it, so that no member waits for the partitions of a silent one.
	target map[string]assignment.Set
}

// isEmptied reports whether the current target is that of ForceRebalance.
func (c *Group) isEmptied() bool { return c.forced != nil && c.forced.epoch == c.assignmentEpoch }

// ForceRebalance raises the group epoch twice, as a member that joins and leaves would. The target of the first epoch gives
// the members nothing. That of the second is computed as usual, once every member has been told to revoke its partitions.
// A coordinator that loads the group in between computes it at once.
func (c *Group) ForceRebalance(now time.Time) core.Effect {
	emptied := c.epoch + 1
	interval := c.s.Duration(c.name, "consumer.heartbeat.interval.ms", c.s.config.HeartbeatInterval)
	forced := &forcedRebalance{epoch: emptied, deadline: now.Add(2*interval + forcedGrace), target: maps.Clone(c.target)}
	if c.isEmptied() {
		forced.target = c.forced.target
	}
	recs := []core.Record{epochRecord(c.name, emptied+1, c.metadataHash)}
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		recs = append(recs, targetRecord(c.name, id, assignment.Set{}))
	}
	// Without a timestamp, the next target does not wait for the assignment interval.
	recs = append(recs, core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: c.name},
		&kmeta.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: emptied}, 0))
	return core.Effect{Records: recs, Then: func(err error) {
		if err == nil {
			c.forced = forced
			c.s.Emit(core.Event{Group: c.name, Kind: core.EventRebalance, Generation: emptied, Cause: core.CauseForced})
		}
	}}
}

// awaitsRevocations reports whether a member has yet to learn that ForceRebalance takes its partitions, and still has time to.
func (c *Group) awaitsRevocations(now time.Time) bool {
	if !c.isEmptied() || now.After(c.forced.deadline) {
		return false
	}
	for _, m := range c.members {
		if len(m.assigned) > 0 && m.epoch != core.StaticLeaveEpoch {
			return true
		}
	}
	return false
}
