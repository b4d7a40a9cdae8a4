package manage

import (
	"fmt"

	"github.com/quire-log/quire/internal/client"
)

// An OffsetChange is a row of a reset. A group may work on between the plan and the commit, so a row that knows the offset at
// the time of the plan never moves its partition in another direction than the plan has shown.
type OffsetChange struct {
	client.PartitionOffset
	// From is the committed offset in the plan, or -1 for none. If it is nil, Offset is committed wherever the group is.
	From *int64
}

// isDone reports whether a partition that is at an offset needs no commit.
func (c OffsetChange) isDone(now int64) bool {
	if c.From == nil {
		return false
	}
	skips := c.Offset > *c.From
	return c.Offset == *c.From || (skips && now >= c.Offset)
}

// A StalePlanError says that somebody has moved a group back since a reset was planned.
type StalePlanError struct {
	Partition client.TopicPartition
	From, Now int64
}

func (e *StalePlanError) Error() string {
	now := fmt.Sprint("is now at ", e.Now)
	if e.Now < 0 {
		now = "now has no offset"
	}
	return fmt.Sprintf("%s was at offset %d in the preview and %s, so the reset would skip other records; "+
		"nothing was changed, so preview it again", e.Partition, e.From, now)
}

// PendingChanges are what is left to do of a plan.
type PendingChanges struct {
	Changes []OffsetChange
	// Notes name the partitions that the group has moved beyond their new offsets by itself.
	Notes []string
}

// Pending compares a plan with the offsets that are committed now. Its error is a *StalePlanError.
func Pending(plan []OffsetChange, committed map[client.TopicPartition]int64) (p PendingChanges, _ error) {
	for _, c := range plan {
		now, ok := committed[c.TopicPartition]
		if !ok {
			now = -1
		}
		switch {
		case c.isDone(now) && c.Offset != *c.From && now > c.Offset:
			p.Notes = append(p.Notes, fmt.Sprintf("%s stays at offset %d, because the group has passed %d by itself.",
				c.TopicPartition, now, c.Offset))
		case c.isDone(now):
		case c.From != nil && now < min(*c.From, c.Offset):
			return PendingChanges{}, &StalePlanError{c.TopicPartition, *c.From, now}
		default:
			p.Changes = append(p.Changes, c)
		}
	}
	return p, nil
}

// Offsets returns the offsets to commit.
func (p PendingChanges) Offsets() (rows []client.PartitionOffset) {
	for _, c := range p.Changes {
		rows = append(rows, c.PartitionOffset)
	}
	return rows
}
