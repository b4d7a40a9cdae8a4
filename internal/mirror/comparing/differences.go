package comparing

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// This file compares all but the records: group offsets, topic configs, users and ACLs.

// checkGroups reports the groups that have an offset at the source, and none in the copy. A mirror that runs gets time to set it.
// A group that the mirror has not reached yet is no difference, since a copy may be behind.
func (v *verification) checkGroups(ctx context.Context, names []string, running bool, warn func([]string)) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		m := v.to.Described[name].Mirror
		return !m.State.IsCopy() || m.Stopped || v.LeavesOut(name)
	})
	if len(names) == 0 || v.NoGroups {
		return nil
	}
	until := time.Now()
	if running {
		until = until.Add(mirror.GroupReviewInterval + mirror.QuickTimeout)
	}
	var groups []transfer.Group
	err := v.retry(ctx, func() (err error) {
		groups, err = v.Source.AllGroups(ctx, v.from.View, names)
		return err
	})
	if err != nil {
		return err
	}
	copied := transfer.Offsets{}
	for _, name := range names {
		for _, p := range mirror.PartitionsOf(v.to.View, name) {
			copied[p] = math.MaxInt64
		}
	}
	var refused map[string][]string
	var behind []string
	client.Retry{Until: until}.Poll(ctx, func() bool {
		err = v.retry(ctx, func() (err error) {
			refused, behind, err = findUnset(ctx, v.Link, mirror.Within(groups, copied))
			return err
		})
		return err != nil || len(refused)+len(behind) == 0
	})
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		const cause = "these groups have no offset in the copy, which the mirror sets only while they have no members there: "
		v.each(Comparison{Topic: name, Partition: -1, Difference: cause + units.Some(mirror.Sorted(refused[name]))})
	}
	warn(mirror.Naming("The mirror has not copied the offsets of these groups yet: %s.", behind))
	return err
}

// findUnset returns the groups that lack one of the wanted offsets in the target: by topic those for which the mirror has tried, and the
// others. One that was deleted there may stay so.
func findUnset(ctx context.Context, l *mirror.Link, wanted []transfer.Group) (refused map[string][]string, behind []string, _ error) {
	present, err := l.TargetOffsets(ctx, wanted)
	if err != nil {
		return nil, nil, err
	}
	refused = map[string][]string{}
	err = l.State.Read(ctx, func(t *mirror.Table) {
		for _, g := range wanted {
			own := mirror.Get[mirror.OwnOffsets](t, mirror.GroupPrefix+g.Name)
			deleted := len(present[g.Name]) == 0 && mirror.IsTaken(t, g.Name)
			for _, o := range g.Offsets {
				switch _, set := present[g.Name][mirror.PartitionOf(o)]; {
				case set || deleted:
				case len(own[mirror.PartitionOf(o).String()]) > 1:
					refused[o.Topic] = append(refused[o.Topic], g.Name)
				default:
					behind = append(behind, g.Name)
				}
			}
		}
	})
	return refused, behind, err
}

// showDifferences names the configs of some topics that differ. For all topics, it also names the users and ACLs.
func (v *verification) showDifferences(ctx context.Context, names []string, o VerifyOptions) error {
	return v.retry(ctx, func() error {
		found, err := compareConfigs(ctx, v.Link, names)
		var d RightsDifference
		if err == nil && o.All() {
			d, err = CompareRights(ctx, v.Link)
		}
		if client.IsDenied(err) {
			found, err = append(found, fmt.Sprintf("The users and ACLs are not compared: %v.", err)), nil
		}
		if err == nil {
			o.Warn(slices.Concat(found,
				mirror.Naming("Only the source has: %s.", mirror.ValuesOf(d.OnlySource)),
				mirror.Naming("Only the target has: %s.", mirror.ValuesOf(d.OnlyTarget)),
				mirror.Naming("The passwords of these users were set separately, so the mirror neither changes nor removes them: %s. "+
					"Delete such a user in the target, and the mirror copies it again.", d.OtherPassword)))
		}
		return err
	})
}

// compareConfigs returns a sentence for each pair of values, with the topics that have it.
func compareConfigs(ctx context.Context, l *mirror.Link, names []string) (sentences []string, _ error) {
	originals, topics := map[string]transfer.TopicConfigs{}, map[string][]string{}
	sourceErr := l.Source.ReadChosenConfigs(ctx, names, func(name string, c transfer.TopicConfigs) { originals[name] = c })
	targetErr := l.Target.ReadConfigs(ctx, names, func(name string, copied transfer.TopicConfigs) {
		for key, value := range originals[name].Effective {
			_, setAtSource := originals[name].Defining[key]
			_, setInTarget := copied.Defining[key]
			if other, known := copied.Effective[key]; known && other != value && (setAtSource || setInTarget) {
				text := fmt.Sprintf("%s is %q at the source, and %q in the target", key, value, other)
				topics[text] = append(topics[text], name)
			}
		}
	})
	for _, text := range slices.Sorted(maps.Keys(topics)) {
		sentences = append(sentences, text+": "+units.Some(mirror.Sorted(topics[text]))+".")
	}
	return sentences, cmp.Or(l.Source.Blame(sourceErr), l.Target.Blame(targetErr))
}

// A RightsDifference describes the users and ACLs that one cluster has, by their ids. It is empty if the mirror copies none.
type RightsDifference struct {
	OnlySource, OnlyTarget map[string]string
	Versions               map[string]string // of OnlyTarget
	OtherPassword          []string          // users
	Common                 []string          // the ids of those that both have
}

func addTo[T comparable](r mirror.Rights[T], d *RightsDifference) {
	for right := range r.Source {
		if _, both := r.Target[right]; both {
			d.Common = append(d.Common, r.ID(right))
		} else {
			d.OnlySource[r.ID(right)] = r.Describe(right)
		}
	}
	for right, version := range r.Target {
		if _, both := r.Source[right]; !both {
			d.OnlyTarget[r.ID(right)], d.Versions[r.ID(right)] = r.Describe(right), version
		}
	}
}

func CompareRights(ctx context.Context, l *mirror.Link) (RightsDifference, error) {
	d := RightsDifference{OnlySource: map[string]string{}, OnlyTarget: map[string]string{}, Versions: map[string]string{}}
	if l.NoSecurity {
		return d, nil
	}
	acls, _, aclsErr := l.ACLs(ctx)
	users, usersErr := l.Users(ctx)
	if err := cmp.Or(aclsErr, usersErr); err != nil {
		return d, err
	}
	addTo(acls, &d)
	addTo(users, &d)
	for c, version := range users.Source {
		if other := users.Target[c]; version != "" && other != "" && other != version {
			d.OtherPassword = append(d.OtherPassword, c.User)
		}
	}
	return d, nil
}
