package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// This file decides who has a name in the target: the mirror or the clients. keeps I9

// MirrorOf returns the state of a topic, or else that of its name.
func (s Survey) MirrorOf(name string) private.Mirror {
	return cmp.Or(s.Described[name].Mirror, s.Kept[name])
}

func IsHandedOver(m private.Mirror, source string) bool {
	cluster, taken := m.TakenFrom()
	return taken && cluster == source
}

// HandedOver returns the sorted names that a source has handed over, whether their topics still exist or not.
func (s Survey) HandedOver(source string) []string {
	return slices.DeleteFunc(s.AllNames(), func(name string) bool { return !IsHandedOver(s.MirrorOf(name), source) })
}

// AllNames returns the sorted names of the topics, and those that are kept.
func (s Survey) AllNames() []string {
	return Sorted(slices.Collect(maps.Keys(s.Described)), slices.Collect(maps.Keys(s.Kept)))
}

// FollowsTarget reports whether a topic or a name of the source is a copy from the target, or waits for one.
func (l *Link) FollowsTarget(m private.Mirror) bool {
	return m.State.IsCopy() && m.Cluster == l.Target.ID && l.Source.ID != l.Target.ID
}

// KeptNames returns the names in a state, unless their topic has a state of its own.
func (s Survey) KeptNames(state private.MirrorState) (names []string) {
	for name, m := range s.Kept {
		if m.State == state && s.Described[name].Mirror.State == "" {
			names = append(names, name)
		}
	}
	return Sorted(names)
}

// StoreNames gives names a state, unless they have changed since the survey. The empty state frees them.
func (s *Site) StoreNames(ctx context.Context, seen Survey, names []string, state private.MirrorState, cluster string) error {
	changed := map[string]private.Mirror{}
	for _, name := range names {
		if was := seen.Kept[name]; was.State != state {
			changed[metadata.NamePrefix+name] = private.Mirror{
				State: state, Revision: was.Revision, Cluster: cmp.Or(cluster, was.Cluster), Created: time.Now().UnixMilli(),
			}
		}
	}
	return s.storeConfigs(ctx, changed)
}

// ChangeNames is StoreNames until all brokers have the change.
func (s *Site) ChangeNames(ctx context.Context, names []string, state private.MirrorState, cluster string) error {
	if len(names) == 0 {
		return nil
	}
	err := client.Retry{}.Do(ctx, func() error {
		now, err := s.Survey(ctx)
		if err != nil {
			return err
		}
		return s.StoreNames(ctx, now, names, state, cluster)
	})
	if err == nil {
		s.AwaitBrokers(ctx)
	}
	return err
}

func (s Survey) Has(topic string) bool {
	_, exists := s.Described[topic]
	return exists
}
