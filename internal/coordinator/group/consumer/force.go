package consumer

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// ForceRebalance raises the group epoch twice, as a member that joins and leaves would. The target of the first epoch gives
// the members nothing. That of the second is computed as usual, once every member has been told to revoke its partitions.
// A coordinator that loads the group in between computes it at once.
func (c *Group) ForceRebalance(time.Time) core.Effect {
	emptied := c.epoch + 1
	recs := []core.Record{epochRecord(c.name, emptied+1, c.metadataHash)}
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		recs = append(recs, targetRecord(c.name, id, assignment.Set{}))
	}
	// Without a timestamp, the next target does not wait for the assignment interval.
	recs = append(recs, core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: c.name},
		&kmeta.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: emptied}, 0))
	return core.Effect{Records: recs, Then: func(err error) {
		if err == nil {
			c.emptiedAt = emptied
			c.s.Emit(core.Event{Group: c.name, Kind: core.EventRebalance, Generation: emptied, Cause: core.CauseForced})
		}
	}}
}

// awaitsRevocations reports whether a member has yet to learn that ForceRebalance takes its partitions.
func (c *Group) awaitsRevocations() bool {
	if c.emptiedAt == 0 || c.emptiedAt != c.assignmentEpoch {
		return false
	}
	for _, m := range c.members {
		if len(m.assigned) > 0 && m.epoch != core.StaticLeaveEpoch {
			return true
		}
	}
	return false
}
