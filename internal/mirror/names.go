package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// This file decides who has a name in the target: the mirror or the clients. keeps I9

// uncopied has the chosen topics of the source that have no copy, promoted or not. Each list is sorted.
type uncopied struct {
	missing    []string // the target has no such topic
	taken      []string // it has another one
	handedOver []string // the copy was deleted after its promotion
	recreated  []string // likewise, but the source has a new topic of that name
}

func (l *link) findUncopied(source, target survey, chooses func(string) bool) (u uncopied) {
	for _, name := range slices.Sorted(maps.Keys(source.Topics)) {
		t, original := source.Topics[name], source.described[name]
		existing, exists := target.described[name]
		hasCopy := isHandedOver(existing.Mirror, l.source.id) || (existing.Mirror.State.IsCopy() && existing.Mirror.Cluster == l.source.id)
		handedOver := isHandedOver(target.kept[name], l.source.id) && !existing.Mirror.State.ReadOnly()
		switch {
		case hasCopy || t.IsInternal || len(t.Partitions) == 0 || original.Origin != nil || !chooses(name):
		case l.followsTarget(original.Mirror): // copying it back would be a loop
		case handedOver && isSourceOf(t, target.kept[name]):
			u.handedOver = append(u.handedOver, name)
		case handedOver:
			u.recreated = append(u.recreated, name)
		case exists:
			u.taken = append(u.taken, name)
		default:
			u.missing = append(u.missing, name)
		}
	}
	return u
}

// mirrorOf returns the state of a topic, or else that of its name.
func (s survey) mirrorOf(name string) private.Mirror {
	return cmp.Or(s.described[name].Mirror, s.kept[name])
}

func isHandedOver(m private.Mirror, source string) bool {
	cluster, taken := m.TakenFrom()
	return taken && cluster == source
}

// handedOver returns the sorted names that a source has handed over, whether their topics still exist or not.
func (s survey) handedOver(source string) []string {
	return slices.DeleteFunc(s.allNames(), func(name string) bool { return !isHandedOver(s.mirrorOf(name), source) })
}

// allNames returns the sorted names of the topics, and those that are kept.
func (s survey) allNames() []string {
	return sorted(slices.Collect(maps.Keys(s.described)), slices.Collect(maps.Keys(s.kept)))
}

// followsTarget reports whether a topic or a name of the source is a copy from the target, or waits for one.
func (l *link) followsTarget(m private.Mirror) bool {
	return m.State.IsCopy() && m.Cluster == l.target.id && l.source.id != l.target.id
}

// obstacles returns a sentence for each kind of topic that cannot be copied.
func (u uncopied) obstacles() (all []string) {
	if len(u.taken) > 0 {
		all = append(all, "These topics already exist in the target, and a mirror never overwrites: "+units.Some(u.taken)+". "+
			"Delete them there, or leave them out with --exclude-topic. If they have moved to the source, run quire mirror reverse.")
	}
	if len(u.recreated) > 0 {
		all = append(all, "The source has new topics under the names of promoted ones: "+units.Some(u.recreated)+". "+
			"Have them copied with quire mirror reserve, or leave them out with --exclude-topic.")
	}
	if slices.Contains(u.taken, metadata.SchemasTopic) {
		all = append(all, "The target's schema registry has been used, so its ids may stand for other schemas than the source's.")
	}
	return all
}

// keptNames returns the names in a state, unless their topic has a state of its own.
func (s survey) keptNames(state private.MirrorState) (names []string) {
	for name, m := range s.kept {
		if m.State == state && s.described[name].Mirror.State == "" {
			names = append(names, name)
		}
	}
	return sorted(names)
}

// storeNames gives names a state, unless they have changed since the survey. The empty state frees them.
func (s *site) storeNames(ctx context.Context, seen survey, names []string, state private.MirrorState, cluster string) error {
	changed := map[string]private.Mirror{}
	for _, name := range names {
		if was := seen.kept[name]; seen.kept != nil && was.State != state {
			changed[metadata.NamePrefix+name] = private.Mirror{
				State: state, Revision: was.Revision, Cluster: cmp.Or(cluster, was.Cluster), Created: time.Now().UnixMilli(),
			}
		}
	}
	return s.storeConfigs(ctx, changed)
}

// changeNames is storeNames until all brokers have the change.
func (s *site) changeNames(ctx context.Context, names []string, state private.MirrorState, cluster string) error {
	if len(names) == 0 {
		return nil
	}
	err := client.Retry{}.Do(ctx, func() error {
		now, err := s.survey(ctx)
		if err != nil {
			return err
		}
		return s.storeNames(ctx, now, names, state, cluster)
	})
	if err == nil {
		s.awaitBrokers(ctx)
	}
	return err
}

// reserveNames keeps the names that wait for their copy, so that a consumer cannot create a topic again that is in the way.
// It frees the names that need no copy.
func (c *copier) reserveNames(ctx context.Context, source, target survey, waiting []string) error {
	var needless []string
	for name, m := range target.kept {
		if m.State.IsCopy() && (source.Topics[name] == nil || !c.chooses(name) || target.described[name].Mirror.State.IsCopy()) {
			needless = append(needless, name)
		}
	}
	return cmp.Or(c.target.storeNames(ctx, target, waiting, private.Mirroring, c.source.id),
		c.target.storeNames(ctx, target, needless, "", ""))
}

// Reserve gives names to the mirror, and returns them and those that stay handed over.
// Without names, it takes those that were handed over and have no topic.
func Reserve(ctx context.Context, target *transfer.Cluster, names []string) (reserved, left []string, _ error) {
	l, err := openLink(ctx, nil, target)
	if err != nil {
		return nil, nil, err
	}
	var now survey
	var last run
	err = target.Retry(ctx, nil, func() (err error) {
		if now, err = l.target.survey(ctx); err == nil {
			last, err = l.lastRun(ctx)
		}
		return err
	})
	if err := cmp.Or(err, now.checkKeepsNames()); err != nil {
		return nil, nil, err
	}
	var recreated []string
	if len(names) == 0 {
		names = slices.DeleteFunc(now.keptNames(private.Promoted), now.has)
		recreated = without(now.keptNames(private.Promoted), names)
	}
	for _, name := range names {
		if state := now.described[name].Mirror.State; state != "" {
			return nil, nil, fmt.Errorf("topic %s exists in the state %s: to copy it anew, delete it first", name, state)
		}
	}
	left = without(now.handedOver(last.Source), names)
	if err := l.reserve(ctx, names, left, last); err != nil {
		return nil, nil, err
	}
	if len(recreated) > 0 {
		err = fmt.Errorf("these topics were created again after their deletion, so they are not copied: %s. "+
			"Stop their clients, and add --from SOURCE --delete", units.Some(recreated))
	}
	return names, left, err
}

// reserve gives names and their groups to the last mirror. left has the sorted names that stay handed over.
func (l *link) reserve(ctx context.Context, names, left []string, last run) error {
	if last.ID != "" {
		err := l.target.Retry(ctx, nil, func() error {
			return l.state.update(ctx, func(t *table) { releaseGroups(t, left) })
		})
		if err != nil {
			return err
		}
	}
	return l.target.changeNames(ctx, names, private.Mirroring, last.Source)
}

func (s survey) checkKeepsNames() error {
	if s.kept == nil {
		return errors.New("the cluster of --bootstrap-server needs Quire 0.7.0 on every node for this")
	}
	return nil
}

func (s survey) warnIfOld() []string {
	if s.kept != nil {
		return nil
	}
	return []string{"Until the target runs Quire 0.7.0, a producer that reaches it without a restart can lose records."}
}

func (s survey) has(topic string) bool {
	_, exists := s.described[topic]
	return exists
}

// sorted returns the names of some lists in order, each once.
func sorted(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// without returns the names that are not among the others.
func without(names, others []string) []string {
	others = sorted(others)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}

// naming returns a sentence with some of the names in place of its %s, unless there are none.
func naming(format string, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, units.Some(sorted(names)))}
}
