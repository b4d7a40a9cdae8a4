package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// storeMirrors stores the changed private.Mirror of each topic under the next revision. One without a state is deleted.
func (s *site) storeMirrors(ctx context.Context, topics []private.BackupTopic) error {
	changed := map[string]private.Mirror{}
	for _, t := range topics {
		changed[metadata.MirrorKey(t.ID)] = t.Mirror
	}
	return s.storeConfigs(ctx, changed)
}

func (s *site) storeConfigs(ctx context.Context, changed map[string]private.Mirror) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(changed)), transfer.ItemsPerRequest) {
		changes := map[string]*string{}
		for _, key := range keys {
			m := changed[key]
			m.Revision++
			text, err := m.Encode()
			if err != nil {
				return err
			}
			changes[key] = &text
			if m.State == "" {
				changes[key] = nil
			}
		}
		err := s.quick.SetState(ctx, changes)
		if errors.Is(err, kerr.InvalidUpdateVersion) {
			err = client.Transient(err)
		}
		if err != nil {
			return s.blame(err)
		}
	}
	return nil
}

// changeMirrors applies change to the named topics until it changes nothing. It returns the topics as they are then.
func (s *site) changeMirrors(
	ctx context.Context, names []string, change func(*private.BackupTopic),
) (described map[string]private.BackupTopic, _ error) {
	err := client.Retry{}.Do(ctx, func() error {
		now, err := s.survey(ctx)
		if err != nil {
			return err
		}
		described = now.described
		var changed []private.BackupTopic
		for _, name := range names {
			t, exists := described[name]
			change(&t)
			if exists && t.Mirror != described[name].Mirror {
				changed = append(changed, t)
			}
		}
		if len(changed) == 0 {
			return nil
		}
		unseen := client.Transientf("the %s has not applied the new state of topic %s yet", s.role, changed[0].Name)
		return cmp.Or(s.storeMirrors(ctx, changed), unseen)
	})
	if err == nil {
		s.awaitBrokers(ctx)
	}
	return described, err
}

// awaitBrokers follows a change, so that the first producer is not refused. A broker that stays behind is taken out of service.
func (s *site) awaitBrokers(ctx context.Context) {
	goal, _ := s.findNewest(ctx)
	client.Retry{Until: time.Now().Add(quickTimeout)}.Poll(ctx, func() bool {
		_, oldest := s.findNewest(ctx)
		return oldest >= goal
	})
}

// closeTopics makes topics read-only, because they move to another cluster. A topic that is a copy belongs to its own mirror.
func (s *site) closeTopics(ctx context.Context, names []string, successor string) (closed []string, _ error) {
	described, err := s.changeMirrors(ctx, names, func(t *private.BackupTopic) {
		if !t.Mirror.State.ReadOnly() {
			t.Mirror.State, t.Mirror.FormerSource, t.Mirror.Cluster = private.Moved, t.Mirror.Cluster, successor
		}
	})
	closed, _ = survey{described: described}.split(names, private.Moved)
	return closed, err
}

// setStates changes the state of those of the named topics that are in one of the states from.
func (s *site) setStates(
	ctx context.Context, names []string, to private.MirrorState, from ...private.MirrorState,
) (map[string]private.BackupTopic, error) {
	return s.changeMirrors(ctx, names, func(t *private.BackupTopic) {
		if slices.Contains(from, t.Mirror.State) {
			t.Mirror.State = to
		}
		if t.Mirror.State == private.Promoted {
			t.Mirror.Finding, t.Mirror.Fix, t.Mirror.Stopped = "", "", false
		}
	})
}

// reopen gives a moved topic the state that it had before.
func reopen(t *private.BackupTopic) {
	switch m := &t.Mirror; {
	case m.State != private.Moved:
	case m.Created == 0:
		m.State = ""
	default:
		m.State, m.Cluster, m.FormerSource = private.Promoted, m.FormerSource, ""
	}
}
