package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
)

// A Group is the present state of a group of any type.
type Group struct {
	ID         string
	HasMembers bool
	Committed  map[client.TopicPartition]int64
}

// A Reset is the plan to set some offsets of a group.
type Reset struct {
	Moves []Move `json:"moves"`

	group Group
}

// A Move is what a Reset does to one partition.
type Move struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Committed is the group's offset now, or -1 for none.
	Committed int64 `json:"committed"`
	// Changes is false if the partition is left alone.
	Changes bool `json:"changes"`
	// Skips and Repeats count offsets. Without a commit, all of the log before the new offset is skipped.
	Skips   int64 `json:"skips"`
	Repeats int64 `json:"repeats"`
	// Obstacle is why the offset cannot be committed, or "".
	Obstacle string `json:"obstacle,omitempty"`

	from, offset int64
	log          log
}

// MakeReset plans changes that a manage.ResetPlanner or a person has chosen. It fails unless all leaders answer.
func MakeReset(ctx context.Context, a *client.Admin, g Group, changes []manage.OffsetChange) (*Reset, error) {
	partitions := make([]client.TopicPartition, len(changes))
	for i, c := range changes {
		partitions[i] = c.TopicPartition
	}
	logs, err := readLogs(ctx, a, partitions)
	if err != nil {
		return nil, err
	}
	r := &Reset{Moves: []Move{}, group: g}
	for i, c := range changes {
		r.Moves = append(r.Moves, newMove(c, g.Committed, logs[i]))
	}
	return r, nil
}

func newMove(c manage.OffsetChange, committed map[client.TopicPartition]int64, l log) Move {
	m := Move{Topic: c.Topic, Partition: c.Partition, Committed: -1, offset: c.Offset, log: l}
	if offset, ok := committed[c.TopicPartition]; ok {
		m.Committed = offset
	}
	pending, stale := manage.Pending([]manage.OffsetChange{c}, committed)
	if c.From == nil || stale != nil { // the move then begins where the group is
		m.from, m.Changes = m.Committed, m.Committed != c.Offset
	} else {
		m.from, m.Changes = *c.From, len(pending.Changes) > 0
	}
	switch now, then := min(max(m.Committed, l.start), l.end), max(c.Offset, l.start); {
	case !m.Changes:
	case c.Offset > l.end:
		m.Obstacle = fmt.Sprintf("offset %d is beyond the end of %s, which is %d", c.Offset, c.TopicPartition, l.end)
	default:
		m.Skips, m.Repeats = max(then-now, 0), max(now-then, 0)
	}
	return m
}

// Asked returns the changes from which the same plan is made again.
func (r *Reset) Asked() (changes []manage.OffsetChange) {
	for _, m := range r.Moves {
		at := client.PartitionOffset{TopicPartition: client.TopicPartition{Topic: m.Topic, Partition: m.Partition}, Offset: m.offset}
		changes = append(changes, manage.OffsetChange{PartitionOffset: at, From: &m.from})
	}
	return changes
}

// Changes returns what is to be committed. No offset is below its log, where a consumer would follow its auto.offset.reset instead.
func (r *Reset) Changes() []manage.OffsetChange {
	changes := r.Asked()
	for i, m := range r.Moves {
		if m.Changes && m.offset < m.log.start {
			changes[i].Offset, changes[i].From = m.log.start, &m.Committed // from the old place, a rewind could look like a skip
		}
	}
	return changes
}

// Preview holds while the group works on, because it then skips less, and a rewind is meant to repeat all that follows its offset.
func (r *Reset) Preview() *Preview {
	p := &Preview{}
	p.Same(r.group.ID)
	var moved, uncommitted, skips, repeats int64
	for _, m := range r.Moves {
		p.Of(m.log.topicID)
		p.Same(m.Topic, m.Partition, m.from, m.offset)
		p.Obstacle = cmp.Or(p.Obstacle, m.Obstacle)
		if m.Changes {
			moved++
		}
		if m.Committed < 0 {
			uncommitted += m.Skips
		}
		skips, repeats = skips+m.Skips, repeats+m.Repeats
	}
	p.AtMost(oneIf(r.group.HasMembers))
	if p.Obstacle != "" {
		return p
	}
	p.Sayf(Plain, "On %s, the group will read %s again and skip %d.",
		units.Count(moved, "partition"), units.Count(repeats, "offset"), skips)
	if uncommitted > 0 {
		p.Sayf(Plain, "Partitions where it has no committed offset have %d of those that it skips.", uncommitted)
	}
	if r.group.HasMembers {
		p.Sayf(Warning, "The group is running. All its members pause for a rebalance, and continue from the committed offsets.")
	}
	return p
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

// GroupDeletion is the plan to delete some groups. It no longer holds once one of them has been used again.
func GroupDeletion(groups ...Group) *Preview {
	p := &Preview{}
	var progress int64
	for _, g := range groups {
		partitions := slices.SortedFunc(maps.Keys(g.Committed), client.ComparePartitions)
		p.Same(g.ID, partitions)
		var sum int64
		for _, offset := range g.Committed {
			sum += max(offset, 0)
		}
		if progress += sum; len(partitions) == 0 {
			p.Sayf(Plain, "This deletes group %s with any offsets that it has. It cannot be undone.", g.ID)
			continue
		}
		p.Sayf(Loss, "This deletes group %s with its committed offsets in %s of %s, which add up to %d. It cannot be undone.",
			g.ID, units.Count(int64(len(partitions)), "partition"), units.Some(client.TopicsOf(partitions)), sum)
	}
	p.About(progress) // consumers that assign their own partitions commit without being members
	return p
}
