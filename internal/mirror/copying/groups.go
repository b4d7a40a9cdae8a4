package copying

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
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

const groupsAtOnce = 16

// A GroupCopier sets the offsets of groups in the target.
type GroupCopier struct {
	*mirror.Link
	Origin   private.MirrorState
	copied   []transfer.Group
	copiedAt time.Time
}

// A groupsResult names the groups that do not have the source's offsets.
type groupsResult struct {
	Active []string // they have members in the target
	unset  []string // those of active that have committed no offset of their own instead
	ahead  []string // they have read further in the target, or were reset there
	taken  []string // they read a topic that was handed over, and were changed in the target
}

func (r groupsResult) Warnings() (all []string) {
	if len(r.Active) > 0 {
		all = append(all, "These groups have members in the target, so their offsets are not set: "+units.Some(r.Active)+".")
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

// CheckSet returns a transient error if a group would not continue where it was.
func (r groupsResult) CheckSet() error {
	if len(r.unset) == 0 {
		return nil
	}
	return client.Transientf("the offsets of these groups cannot be set while they have members in the target: %s. Stop those consumers; "+
		"one that was killed stays a member for its session timeout", units.Some(r.unset))
}

func (c *GroupCopier) due(groups []transfer.Group, ends transfer.Offsets) bool {
	wanted := mirror.Within(groups, ends)
	return len(wanted) > 0 && (time.Since(c.copiedAt) > mirror.GroupReviewInterval || !reflect.DeepEqual(wanted, c.copied))
}

func (c *GroupCopier) Copy(ctx context.Context, groups []transfer.Group, ends transfer.Offsets) (result groupsResult, _ error) {
	wanted := mirror.Within(groups, ends)
	if len(wanted) == 0 {
		return result, nil
	}
	present, err := c.TargetOffsets(ctx, wanted)
	if err != nil {
		return result, err
	}
	var changes []transfer.Group
	needed := map[string]bool{}
	err = c.State.Update(ctx, func(t *mirror.Table) {
		changes, result = nil, groupsResult{}
		for _, g := range wanted {
			plan := c.planGroup(t, g, present[g.Name])
			if needed[g.Name] = plan.needed; len(plan.change.Offsets) > 0 {
				changes = append(changes, plan.change)
			}
			if plan.kept && mirror.IsTaken(t, g.Name) {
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
		return struct{}{}, c.Target.Quick.SetOffsets(ctx, g, c.Origin)
	}
	answers := scatter.Ask(changes, groupsAtOnce, commit).Gather()
	err = c.State.Update(ctx, func(t *mirror.Table) {
		for _, a := range answers {
			if a.Err == nil {
				NoteOwnOffsets(t, a.From)
			}
		}
	})
	for _, answer := range answers {
		if !errors.Is(answer.Err, transfer.ErrHasMembers) {
			err = transfer.Worse(err, c.Target.Blame(answer.Err))
			continue
		}
		if result.Active = append(result.Active, answer.From.Name); needed[answer.From.Name] {
			result.unset = append(result.unset, answer.From.Name)
		}
	}
	if err == nil {
		c.copied, c.copiedAt = wanted, time.Now()
	}
	return result, err
}

type groupPlan struct {
	change transfer.Group // the offsets to commit
	needed bool           // without them, the group has no offset in some partition, or an earlier one of a mirror
	kept   bool           // the group keeps some offsets that differ
}

// planGroup also notes in the table that the offsets to commit are a mirror's. keeps I5, I10
func (c *GroupCopier) planGroup(t *mirror.Table, wanted transfer.Group, present mirror.GroupOffsets) (plan groupPlan) {
	plan.change = transfer.Group{Name: wanted.Name, Share: wanted.Share}
	own, taken := mirror.OwnOffsets{}, mirror.IsTaken(t, wanted.Name)
	maps.Copy(own, mirror.Get[mirror.OwnOffsets](t, mirror.GroupPrefix+wanted.Name))
	// A group that has expired looks the same. So it returns when the source's offsets move, and with a promotion.
	deleted := len(present) == 0 && c.Origin == private.Mirroring
	for _, o := range wanted.Offsets {
		key := mirror.PartitionOf(o).String()
		was, committed := present[mirror.PartitionOf(o)]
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
			own[key] = []int64{o.Offset, mirror.NoOffset}
		default:
			own[key] = []int64{o.Offset}
			plan.kept = plan.kept || was.Offset != o.Offset
			continue
		}
		plan.needed = plan.needed || !committed || (isOwn && was.Offset != o.Offset)
		plan.change.Offsets = append(plan.change.Offsets, o)
	}
	t.Set(mirror.GroupPrefix+wanted.Name, own)
	return plan
}

// PendingGroups returns the groups whose last offsets in some sorted topics a mirror has failed to commit.
func PendingGroups(t *mirror.Table, topics []string) (groups []string) {
	for key := range t.Values {
		group, found := strings.CutPrefix(key, mirror.GroupPrefix)
		if !found {
			continue
		}
		for partition, offsets := range mirror.Get[mirror.OwnOffsets](t, key) {
			if len(offsets) > 1 && mirror.IsPartitionOf(partition, topics) {
				groups = append(groups, group)
			}
		}
	}
	return mirror.Sorted(groups)
}

// NoteOwnOffsets notes that a mirror may replace these offsets of a group.
func NoteOwnOffsets(t *mirror.Table, g transfer.Group) {
	own := mirror.OwnOffsets{}
	maps.Copy(own, mirror.Get[mirror.OwnOffsets](t, mirror.GroupPrefix+g.Name))
	for _, o := range g.Offsets {
		own[mirror.PartitionOf(o).String()] = []int64{o.Offset}
	}
	t.Set(mirror.GroupPrefix+g.Name, own)
}

// forgetOffsets precedes the creation of some sorted topics, in which no group has an offset then.
func forgetOffsets(t *mirror.Table, topics []string) {
	for key := range t.Values {
		if strings.HasPrefix(key, mirror.GroupPrefix) {
			own := mirror.Get[mirror.OwnOffsets](t, key)
			maps.DeleteFunc(own, func(partition string, _ []int64) bool { return mirror.IsPartitionOf(partition, topics) })
			t.Set(key, own)
		}
	}
}

// TakeGroups marks the groups that read one of some topics.
func TakeGroups(t *mirror.Table, topics []string) {
	topics = mirror.Sorted(topics)
	for key := range t.Values {
		if group, found := strings.CutPrefix(key, mirror.GroupPrefix); found && mirror.Get[mirror.OwnOffsets](t, key).Reads(topics) {
			t.Set(mirror.TakenPrefix+group, true)
		}
	}
}

// ReleaseGroups removes the marks of the groups that read none of the sorted topics that are handed over now.
func ReleaseGroups(t *mirror.Table, handedOver []string) {
	for key := range t.Values {
		group, found := strings.CutPrefix(key, mirror.TakenPrefix)
		if found && !mirror.Get[mirror.OwnOffsets](t, mirror.GroupPrefix+group).Reads(handedOver) {
			t.Set(key, nil)
		}
	}
}
