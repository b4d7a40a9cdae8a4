package mirror

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	groupsAtOnce = 16
	// groupReviewInterval is how often the target's offsets are read although the source's have not changed. They can expire, and a
	// group's members can leave.
	groupReviewInterval = 15 * time.Second
)

func partitionOf(o transfer.GroupOffset) client.TopicPartition {
	return client.TopicPartition{Topic: o.Topic, Partition: o.Partition}
}

// groups returns the offsets of the chosen groups in some topics.
func (s *site) groups(ctx context.Context, brokers, topics []string) ([]transfer.Group, error) {
	logs := make([]transfer.Log, len(topics))
	for i, topic := range topics {
		logs[i].Topic = topic
	}
	groups, err := s.quick.GroupOffsets(ctx, brokers, logs, false)
	return groups, s.blame(err)
}

// within returns the offsets in the partitions of ends, none of them beyond its end. keeps I5
func within(groups []transfer.Group, ends transfer.Offsets) (all []transfer.Group) {
	for _, g := range groups {
		kept := transfer.Group{Name: g.Name, Share: g.Share}
		for _, o := range g.Offsets {
			if end, copied := ends[partitionOf(o)]; copied {
				o.Offset = min(o.Offset, end)
				kept.Offsets = append(kept.Offsets, o)
			}
		}
		if len(kept.Offsets) > 0 {
			all = append(all, kept)
		}
	}
	return all
}

// A groupCopier sets the offsets of groups in the target.
type groupCopier struct {
	*link
	origin   private.MirrorState
	copied   []transfer.Group
	copiedAt time.Time
}

// A groupsResult names the groups that do not have the source's offsets.
type groupsResult struct {
	active []string // they have members in the target
	unset  []string // those of active that have committed no offset of their own instead
	ahead  []string // they have read further in the target, or were reset there
	taken  []string // they read a topic that was handed over, and were changed in the target
}

func (r groupsResult) warnings() (all []string) {
	if len(r.active) > 0 {
		all = append(all, "These groups have members in the target, so their offsets are not set: "+units.Some(r.active)+".")
	}
	if len(r.ahead) > 0 {
		all = append(all, "These groups have read further or were reset in the target, and keep those offsets: "+units.Some(r.ahead)+".")
	}
	if len(r.taken) > 0 {
		all = append(all, "These groups read a promoted topic, and keep what was changed or deleted in the target: "+
			units.Some(r.taken)+".")
	}
	return all
}

// checkSet returns a transient error if a group would not continue where it was.
func (r groupsResult) checkSet() error {
	if len(r.unset) == 0 {
		return nil
	}
	return client.Transientf("the offsets of these groups cannot be set while they have members in the target: %s. Stop those consumers; "+
		"one that was killed stays a member for its session timeout", units.Some(r.unset))
}

func (c *groupCopier) due(groups []transfer.Group, ends transfer.Offsets) bool {
	wanted := within(groups, ends)
	return len(wanted) > 0 && (time.Since(c.copiedAt) > groupReviewInterval || !reflect.DeepEqual(wanted, c.copied))
}

func (c *groupCopier) copy(ctx context.Context, groups []transfer.Group, ends transfer.Offsets) (result groupsResult, _ error) {
	wanted := within(groups, ends)
	if len(wanted) == 0 {
		return result, nil
	}
	present, err := c.targetOffsets(ctx, wanted)
	if err != nil {
		return result, err
	}
	var changes []transfer.Group
	needed := map[string]bool{}
	err = c.state.update(ctx, func(t *table) {
		changes, result = nil, groupsResult{}
		for _, g := range wanted {
			plan := c.planGroup(t, g, present[g.Name])
			if needed[g.Name] = plan.needed; len(plan.change.Offsets) > 0 {
				changes = append(changes, plan.change)
			}
			if plan.kept && isTaken(t, g.Name) {
				result.taken = append(result.taken, g.Name)
			} else if plan.kept {
				result.ahead = append(result.ahead, g.Name)
			}
		}
	})
	if err != nil {
		return result, err
	}
	commit := func(g transfer.Group) (struct{}, error) {
		return struct{}{}, c.target.quick.SetOffsets(ctx, g, c.origin)
	}
	answers := scatter.Ask(changes, groupsAtOnce, commit).Gather()
	err = c.state.update(ctx, func(t *table) {
		for _, a := range answers {
			if a.Err == nil {
				noteOwnOffsets(t, a.From)
			}
		}
	})
	for _, answer := range answers {
		if !errors.Is(answer.Err, transfer.ErrHasMembers) {
			err = transfer.Worse(err, c.target.blame(answer.Err))
			continue
		}
		if result.active = append(result.active, answer.From.Name); needed[answer.From.Name] {
			result.unset = append(result.unset, answer.From.Name)
		}
	}
	if err == nil {
		c.copied, c.copiedAt = wanted, time.Now()
	}
	return result, err
}

type groupOffsets map[client.TopicPartition]transfer.GroupOffset

func (l *link) targetOffsets(ctx context.Context, wanted []transfer.Group) (map[string]groupOffsets, error) {
	topics := map[string]bool{}
	for _, g := range wanted {
		for _, o := range g.Offsets {
			topics[o.Topic] = true
		}
	}
	brokers, err := l.target.view(ctx, metadata.MirrorTopic)
	if err != nil {
		return nil, err
	}
	groups, err := l.target.groups(ctx, brokers.Addresses(), slices.Collect(maps.Keys(topics)))
	present := map[string]groupOffsets{}
	for _, g := range groups {
		present[g.Name] = groupOffsets{}
		for _, o := range g.Offsets {
			present[g.Name][partitionOf(o)] = o
		}
	}
	return present, err
}

func isTaken(t *table, group string) bool { return get[bool](t, takenPrefix+group) }

type groupPlan struct {
	change transfer.Group // the offsets to commit
	needed bool           // without them, the group has no offset in some partition, or an earlier one of a mirror
	kept   bool           // the group keeps some offsets that differ
}

// planGroup also notes in the table that the offsets to commit are a mirror's. keeps I5, I10
func (c *groupCopier) planGroup(t *table, wanted transfer.Group, present groupOffsets) (plan groupPlan) {
	plan.change = transfer.Group{Name: wanted.Name, Share: wanted.Share}
	own, taken := ownOffsets{}, isTaken(t, wanted.Name)
	maps.Copy(own, get[ownOffsets](t, groupPrefix+wanted.Name))
	// A group that has expired looks the same. So it returns when the source's offsets move, and with a promotion.
	deleted := len(present) == 0 && c.origin == private.Mirroring
	for _, o := range wanted.Offsets {
		key := partitionOf(o).String()
		was, committed := present[partitionOf(o)]
		isOwn := committed && slices.Contains(own[key], was.Offset)
		sourceMoved := !slices.Equal(own[key], []int64{o.Offset})
		switch {
		case committed && was == o:
			if isOwn || !taken {
				own[key] = []int64{o.Offset}
			}
			continue
		case isOwn:
			own[key] = []int64{o.Offset, was.Offset}
		case taken && (committed || (deleted && !sourceMoved)):
			plan.kept = plan.kept || !committed || was.Offset != o.Offset
			continue
		case !committed || (was.Offset < o.Offset && sourceMoved):
			own[key] = []int64{o.Offset, noOffset}
		default:
			own[key] = []int64{o.Offset}
			plan.kept = plan.kept || was.Offset != o.Offset
			continue
		}
		plan.needed = plan.needed || !committed || (isOwn && was.Offset != o.Offset)
		plan.change.Offsets = append(plan.change.Offsets, o)
	}
	t.set(groupPrefix+wanted.Name, own)
	return plan
}

// pendingGroups returns the groups whose last offsets in some sorted topics a mirror has failed to commit.
func pendingGroups(t *table, topics []string) (groups []string) {
	for key := range t.values {
		group, found := strings.CutPrefix(key, groupPrefix)
		if !found {
			continue
		}
		for partition, offsets := range get[ownOffsets](t, key) {
			if len(offsets) > 1 && isPartitionOf(partition, topics) {
				groups = append(groups, group)
			}
		}
	}
	return sorted(groups)
}

// noteOwnOffsets notes that a mirror may replace these offsets of a group.
func noteOwnOffsets(t *table, g transfer.Group) {
	own := ownOffsets{}
	maps.Copy(own, get[ownOffsets](t, groupPrefix+g.Name))
	for _, o := range g.Offsets {
		own[partitionOf(o).String()] = []int64{o.Offset}
	}
	t.set(groupPrefix+g.Name, own)
}

// forgetOffsets precedes the creation of some sorted topics, in which no group has an offset then.
func forgetOffsets(t *table, topics []string) {
	for key := range t.values {
		if strings.HasPrefix(key, groupPrefix) {
			own := get[ownOffsets](t, key)
			maps.DeleteFunc(own, func(partition string, _ []int64) bool { return isPartitionOf(partition, topics) })
			t.set(key, own)
		}
	}
}

// takeGroups marks the groups that read one of some topics.
func takeGroups(t *table, topics []string) {
	topics = sorted(topics)
	for key := range t.values {
		if group, found := strings.CutPrefix(key, groupPrefix); found && get[ownOffsets](t, key).reads(topics) {
			t.set(takenPrefix+group, true)
		}
	}
}

// releaseGroups removes the marks of the groups that read none of the sorted topics that are handed over now.
func releaseGroups(t *table, handedOver []string) {
	for key := range t.values {
		if group, found := strings.CutPrefix(key, takenPrefix); found && !get[ownOffsets](t, groupPrefix+group).reads(handedOver) {
			t.set(key, nil)
		}
	}
}
