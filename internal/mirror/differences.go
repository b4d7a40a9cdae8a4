package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/transfer"
)

// This file compares all but the records: group offsets, topic configs, users and ACLs.

// checkGroups reports the groups that have an offset at the source, and none in the copy. A mirror that runs gets time to set it.
// A group that the mirror has not reached yet is no difference, since a copy may be behind.
func (v *verification) checkGroups(ctx context.Context, names []string, running bool, warn func([]string)) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		m := v.to.described[name].Mirror
		return !m.State.IsCopy() || m.Stopped || v.leavesOut(name)
	})
	if len(names) == 0 || v.NoGroups {
		return nil
	}
	until := time.Now()
	if running {
		until = until.Add(groupReviewInterval + quickTimeout)
	}
	var groups []transfer.Group
	err := v.retry(ctx, func() (err error) {
		groups, err = v.source.groups(ctx, v.from.Addresses(), names)
		return err
	})
	if err != nil {
		return err
	}
	copied := transfer.Offsets{}
	for _, name := range names {
		for _, p := range partitionsOf(v.to.View, name) {
			copied[p] = math.MaxInt64
		}
	}
	var refused map[string][]string
	var behind []string
	client.Retry{Until: until}.Poll(ctx, func() bool {
		err = v.retry(ctx, func() (err error) {
			refused, behind, err = v.findUnset(ctx, within(groups, copied))
			return err
		})
		return err != nil || len(refused)+len(behind) == 0
	})
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		const cause = "these groups have no offset in the copy, which the mirror sets only while they have no members there: "
		v.each(Comparison{Topic: name, Partition: -1, Difference: cause + units.Some(sorted(refused[name]))})
	}
	warn(naming("The mirror has not copied the offsets of these groups yet: %s.", behind))
	return err
}

// findUnset returns the groups that lack one of the wanted offsets in the target: by topic those for which the mirror has tried, and the
// others. One that was deleted there may stay so.
func (l *link) findUnset(ctx context.Context, wanted []transfer.Group) (refused map[string][]string, behind []string, _ error) {
	present, err := l.targetOffsets(ctx, wanted)
	if err != nil {
		return nil, nil, err
	}
	refused = map[string][]string{}
	err = l.state.read(ctx, func(t *table) {
		for _, g := range wanted {
			own, deleted := get[ownOffsets](t, groupPrefix+g.Name), len(present[g.Name]) == 0 && isTaken(t, g.Name)
			for _, o := range g.Offsets {
				switch _, set := present[g.Name][partitionOf(o)]; {
				case set || deleted:
				case len(own[partitionOf(o).String()]) > 1:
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
		found, err := v.compareConfigs(ctx, names)
		var d rightsDifference
		if err == nil && o.all() {
			d, err = v.compareRights(ctx)
		}
		if client.IsDenied(err) {
			found, err = append(found, fmt.Sprintf("The users and ACLs are not compared: %v.", err)), nil
		}
		if err == nil {
			o.Warn(slices.Concat(found,
				naming("Only the source has: %s.", valuesOf(d.onlySource)), naming("Only the target has: %s.", valuesOf(d.onlyTarget)),
				naming("The passwords of these users were set separately, and may differ: %s.", d.otherPassword)))
		}
		return err
	})
}

// compareConfigs returns a sentence for each pair of values, with the topics that have it.
func (l *link) compareConfigs(ctx context.Context, names []string) (sentences []string, _ error) {
	originals, topics := map[string]transfer.TopicConfigs{}, map[string][]string{}
	sourceErr := l.source.readConfigs(ctx, names, func(name string, c transfer.TopicConfigs) { originals[name] = c })
	targetErr := l.target.ReadConfigs(ctx, names, func(name string, copied transfer.TopicConfigs) {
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
		sentences = append(sentences, text+": "+units.Some(sorted(topics[text]))+".")
	}
	return sentences, cmp.Or(l.source.blame(sourceErr), l.target.blame(targetErr))
}

// A rightsDifference describes the users and ACLs that one cluster has, by their ids. It is empty if the mirror copies none.
type rightsDifference struct {
	onlySource, onlyTarget map[string]string
	versions               map[string]string // of onlyTarget
	otherPassword          []string          // users
	common                 []string          // the ids of those that both have
}

func valuesOf(m map[string]string) []string { return slices.Collect(maps.Values(m)) }

func (r rights[T]) addTo(d *rightsDifference) {
	for right := range r.source {
		if _, both := r.target[right]; both {
			d.common = append(d.common, r.id(right))
		} else {
			d.onlySource[r.id(right)] = r.describe(right)
		}
	}
	for right, version := range r.target {
		if _, both := r.source[right]; !both {
			d.onlyTarget[r.id(right)], d.versions[r.id(right)] = r.describe(right), version
		}
	}
}

// takeWithdrawn moves the rights out of onlyTarget that a mirror takes away, because one of the clusters has had them as copies.
func (d rightsDifference) takeWithdrawn(t *table) (withdrawn []string) {
	for id, text := range d.onlyTarget {
		if g := get[grant](t, grantPrefix+id); !g.Pending && g.isCopy(d.versions[id]) {
			withdrawn = append(withdrawn, text)
			delete(d.onlyTarget, id)
		}
	}
	return withdrawn
}

// namingAll is naming for a list that the operator must work through.
func namingAll(format string, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, strings.Join(sorted(names), ", "))}
}

// warnOfRehearsedRights names each user and ACL in which the clusters differ after a failover that may have been a rehearsal.
func (l *link) warnOfRehearsedRights(ctx context.Context) ([]string, error) {
	d, err := l.compareRights(ctx)
	if client.IsDenied(err) {
		return []string{fmt.Sprintf("The users and ACLs are not compared: %v.", err)}, nil
	}
	if err == nil {
		err = l.state.read(ctx, func(t *table) { d.takeWithdrawn(t) })
	}
	return slices.Concat(
		namingAll("Only the standby has these, and it keeps them. Remove those of a rehearsal, "+
			"or a later reversal copies them to the main cluster: %s.", valuesOf(d.onlyTarget)),
		namingAll("Only the main cluster has these, and the mirror may add them once a rehearsal has ended: %s.", valuesOf(d.onlySource)),
		namingAll("These users have other passwords in the standby, which keeps those that were set there: %s.", d.otherPassword),
	), err
}

func (l *link) compareRights(ctx context.Context) (rightsDifference, error) {
	d := rightsDifference{onlySource: map[string]string{}, onlyTarget: map[string]string{}, versions: map[string]string{}}
	if l.NoSecurity {
		return d, nil
	}
	acls, _, aclsErr := l.acls(ctx)
	users, usersErr := l.users(ctx)
	if err := cmp.Or(aclsErr, usersErr); err != nil {
		return d, err
	}
	acls.addTo(&d)
	users.addTo(&d)
	for c, version := range users.source {
		if other := users.target[c]; version != "" && other != "" && other != version {
			d.otherPassword = append(d.otherPassword, c.User)
		}
	}
	return d, nil
}

// removedInTarget returns the rights that only the source has, although the target had them when it was the main cluster.
// former is the source's state.
func (d rightsDifference) removedInTarget(former *table) map[string]string {
	removed := maps.Clone(d.onlySource)
	maps.DeleteFunc(removed, func(id, _ string) bool { return !get[bool](former, rightPrefix+id) })
	return removed
}

// warnOfRights names each user and ACL in which the clusters differ.
func (r *Reversal) warnOfRights(ctx context.Context) ([]string, error) {
	d, err := r.compareRights(ctx)
	if err != nil {
		return nil, err
	}
	var removed map[string]string
	var withdrawn []string
	err = r.former.state.read(ctx, func(t *table) { removed, withdrawn = d.removedInTarget(t), d.takeWithdrawn(t) })
	maps.DeleteFunc(d.onlySource, func(id, _ string) bool { return removed[id] != "" })
	return slices.Concat(
		namingAll("The old main cluster has removed these, and does not get them back. Remove them in the new one too: %s.",
			valuesOf(removed)),
		namingAll("Only the new main cluster has these, and the mirror may add them to the old one: %s.", valuesOf(d.onlySource)),
		namingAll("The new main cluster has removed these, and the mirror removes them from the old one: %s.", withdrawn),
		namingAll("Only the old main cluster has these, and it keeps them: %s.", valuesOf(d.onlyTarget)),
		namingAll("These users have other passwords in the old main cluster, which keeps those that were never copied: %s.",
			d.otherPassword),
	), err
}

// storeRights tells the new mirror which rights both clusters have had, and which of them were copied. keeps I17
func (r *Reversal) storeRights(ctx context.Context) error {
	rights, err := r.compareRights(ctx)
	if err != nil {
		return err
	}
	var removed map[string]string
	grants := map[string]grant{} // by key
	err = r.former.state.read(ctx, func(t *table) {
		removed = rights.removedInTarget(t)
		for _, id := range rights.common {
			if !get[bool](t, rightPrefix+id) {
				grants[grantPrefix+id] = grant{Own: true}
			}
		}
		for key := range t.values {
			id, isGrant := strings.CutPrefix(key, grantPrefix)
			if !isGrant {
				continue
			}
			if g := get[grant](t, key); !g.Pending || rights.onlyTarget[id] == "" {
				grants[key] = grant{Versions: g.Versions, Own: g.Own}
			}
		}
	})
	if err != nil {
		return err
	}
	return r.state.update(ctx, func(t *table) {
		for key, g := range grants {
			if !g.Own || len(get[grant](t, key).Versions) == 0 { // the new mirror may have copied it already
				t.set(key, g)
			}
		}
		for id := range removed {
			t.set(withheldPrefix+id, true)
		}
		for _, id := range rights.common { // one may be removed before a mirror has seen it
			t.set(rightPrefix+id, true)
		}
	})
}
