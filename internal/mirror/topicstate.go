package mirror

import (
	"cmp"
	"context"
	"errors"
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
	for topics := range slices.Chunk(topics, transfer.ItemsPerRequest) {
		changes := map[string]*string{}
		for _, t := range topics {
			t.Mirror.Revision++
			text, err := t.Mirror.Encode()
			if err != nil {
				return err
			}
			changes[metadata.MirrorKey(t.ID)] = &text
			if t.Mirror.State == "" {
				changes[metadata.MirrorKey(t.ID)] = nil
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
	if err == nil { // so that the first producer is not refused; a broker that stays behind is taken out of service
		goal, _ := s.findNewest(ctx)
		client.Retry{Until: time.Now().Add(quickTimeout)}.Poll(ctx, func() bool {
			_, oldest := s.findNewest(ctx)
			return oldest >= goal
		})
	}
	return described, err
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
