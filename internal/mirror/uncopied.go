package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// Uncopied has the chosen topics of the source that have no copy, promoted or not. Each list is sorted.
type Uncopied struct {
	Missing    []string // the target has no such topic
	Taken      []string // it has another one
	HandedOver []string // the copy was deleted after its promotion
	Recreated  []string // likewise, but the source has a new topic of that name
}

func (l *Link) FindUncopied(source, target Survey, chooses func(string) bool) (u Uncopied) {
	for _, name := range slices.Sorted(maps.Keys(source.Topics)) {
		t, original := source.Topics[name], source.Described[name]
		existing, exists := target.Described[name]
		hasCopy := IsHandedOver(existing.Mirror, l.Source.ID) || (existing.Mirror.State.IsCopy() && existing.Mirror.Cluster == l.Source.ID)
		handedOver := IsHandedOver(target.Kept[name], l.Source.ID) && !existing.Mirror.State.ReadOnly()
		switch {
		case hasCopy || t.IsInternal || len(t.Partitions) == 0 || original.Origin != nil || !chooses(name):
		case l.FollowsTarget(original.Mirror): // copying it back would be a loop
		case handedOver && IsSourceOf(t, target.Kept[name]):
			u.HandedOver = append(u.HandedOver, name)
		case handedOver:
			u.Recreated = append(u.Recreated, name)
		case exists:
			u.Taken = append(u.Taken, name)
		default:
			u.Missing = append(u.Missing, name)
		}
	}
	return u
}

// Obstacles returns a sentence for each kind of topic that cannot be copied.
func (u Uncopied) Obstacles() (all []string) {
	if len(u.Taken) > 0 {
		all = append(all, "These topics already exist in the target, and a mirror never overwrites: "+units.Some(u.Taken)+". "+
			"Delete them there, or leave them out with --exclude-topic. If they have moved to the source, run quire mirror reverse.")
	}
	if len(u.Recreated) > 0 {
		all = append(all, "The source has new topics under the names of promoted ones: "+units.Some(u.Recreated)+". "+
			"Have them copied with quire mirror reserve, or leave them out with --exclude-topic.")
	}
	if slices.Contains(u.Taken, metadata.SchemasTopic) {
		all = append(all, "The target's schema registry has been used, so its ids may stand for other schemas than the source's.")
	}
	return all
}

// FindAbandoned returns those of some names that are handed over and have no copy, although their source's topic is still in use.
// A source that a promotion would have closed is in use while it is open and not empty. Any other is if it is known to have grown.
func (l *Link) FindAbandoned(ctx context.Context, source, target Survey, names []string) (abandoned []string, _ error) {
	if len(names) == 0 {
		return nil, nil
	}
	ends, err := l.Source.Offsets(ctx, source.View, client.HighWatermark, names...)
	if err != nil {
		return nil, err
	}
	err = l.State.Read(ctx, func(t *Table) {
		for p, end := range ends {
			state, kept := source.Described[p.Topic].Mirror.State, target.Kept[p.Topic]
			opened := OpeningOf(t, p.Topic, kept).Ends
			switch {
			case state == private.Moved:
				continue
			case l.Source.Brokers > 0 && !state.ReadOnly():
				opened = nil
			case opened == nil && kept.TopicID != "": // 0.7.0 has opened its copy, and has not stored where
				continue
			}
			if end > opened.Of(p.Partition) {
				abandoned = append(abandoned, p.Topic)
			}
		}
	})
	return Sorted(abandoned), err
}

func (l *Link) CheckNotAbandoned(ctx context.Context, source, target Survey, handedOver []string) error {
	abandoned, err := l.FindAbandoned(ctx, source, target, handedOver)
	if err != nil || len(abandoned) == 0 {
		return err
	}
	return fmt.Errorf("these topics are in use at the source, but were deleted in the target after their promotion: %s. "+
		"Have them copied with quire mirror reserve, or leave them out with --exclude-topic", units.Some(abandoned))
}

// CopiesNamed checks that the names are those of copies from the link's source. Without names it returns all such copies.
func (l *Link) CopiesNamed(source, target Survey, c Choice) ([]string, error) {
	included, err := Matcher(nil, c.ExcludedTopics)
	if err != nil {
		return nil, err
	}
	names := c.Topics
	all := target.Names(func(s private.MirrorState) bool { return s.IsCopy() || s == private.Promoted })
	if len(names) == 0 {
		names = slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			m := target.Described[name].Mirror
			return m.State == private.Promoted && l.Source != nil && m.Cluster != l.Source.ID
		})
	}
	if len(names) == 0 && len(all) > 0 {
		names = all // CheckSource names their cluster
	}
	if len(names) == 0 {
		return nil, errors.New("the cluster of --bootstrap-server has no mirrored topics")
	}
	for _, name := range names {
		if _, found := slices.BinarySearch(all, name); !found {
			return nil, fmt.Errorf("the cluster of --bootstrap-server has no mirrored topic %q: quire mirror status lists them", name)
		}
	}
	if names = slices.DeleteFunc(Sorted(names), func(name string) bool { return !included(name) }); len(names) == 0 {
		return nil, errors.New("--exclude-topic leaves no topic")
	}
	if l.Source == nil {
		return names, nil
	}
	if err := l.CheckSource(source, target, names); err != nil {
		return nil, err
	}
	unturned := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return target.Described[name].Mirror.State == private.Promoted && l.FollowsTarget(source.MirrorOf(name))
	})
	if turned := Without(names, unturned); len(unturned) == 0 || (len(turned) > 0 && !c.All()) {
		return nil, fmt.Errorf("%w: the cluster of --from copies topic %s from that of --bootstrap-server. Exchange the two addresses",
			ErrTurned, turned[0])
	}
	return unturned, nil
}

// ErrTurned means that a reversal has made the source the standby.
var ErrTurned = errors.New("the clusters have been turned around")
