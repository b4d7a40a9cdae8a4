package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// StoreMirrors stores the changed private.Mirror of each topic under the next revision. One without a state is deleted.
func (s *Site) StoreMirrors(ctx context.Context, topics []private.BackupTopic) error {
	changed := map[string]private.Mirror{}
	for _, t := range topics {
		changed[metadata.MirrorKey(t.ID)] = t.Mirror
	}
	return s.storeConfigs(ctx, changed)
}

func (s *Site) storeConfigs(ctx context.Context, changed map[string]private.Mirror) error {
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
		err := s.Quick.SetState(ctx, changes)
		if errors.Is(err, kerr.InvalidUpdateVersion) {
			err = client.Transient(err)
		}
		if err != nil {
			return s.Blame(err)
		}
	}
	return nil
}

// ChangeMirrors applies change to the named topics until it changes nothing. It returns the topics as they are then.
func (s *Site) ChangeMirrors(
	ctx context.Context, names []string, change func(*private.BackupTopic),
) (described map[string]private.BackupTopic, _ error) {
	err := client.Retry{}.Do(ctx, func() error {
		now, err := s.Survey(ctx)
		if err != nil {
			return err
		}
		described = now.Described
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
		unseen := client.Transientf("the %s has not applied the new state of topic %s yet", s.Side, changed[0].Name)
		return cmp.Or(s.StoreMirrors(ctx, changed), unseen)
	})
	if err == nil {
		s.AwaitBrokers(ctx)
	}
	return described, err
}

// AwaitBrokers follows a change, so that the first producer is not refused. A broker that stays behind is taken out of service.
func (s *Site) AwaitBrokers(ctx context.Context) {
	goal, _ := s.FindNewest(ctx)
	client.Retry{Until: time.Now().Add(QuickTimeout)}.Poll(ctx, func() bool {
		_, oldest := s.FindNewest(ctx)
		return oldest >= goal
	})
}

// CloseTopics makes topics read-only, because they move to another cluster. A topic that is a copy belongs to its own mirror.
func (s *Site) CloseTopics(ctx context.Context, names []string, successor string) (closed []string, _ error) {
	described, err := s.ChangeMirrors(ctx, names, func(t *private.BackupTopic) {
		if !t.Mirror.State.ReadOnly() {
			t.Mirror.State, t.Mirror.FormerSource, t.Mirror.Cluster = private.Moved, t.Mirror.Cluster, successor
		}
	})
	closed, _ = Survey{Described: described}.Split(names, private.Moved)
	return closed, err
}

// SetStates changes the state of those of the named topics that are in one of the states from.
func (s *Site) SetStates(
	ctx context.Context, names []string, to private.MirrorState, from ...private.MirrorState,
) (map[string]private.BackupTopic, error) {
	return s.ChangeMirrors(ctx, names, func(t *private.BackupTopic) {
		if slices.Contains(from, t.Mirror.State) {
			t.Mirror.State = to
		}
		if t.Mirror.State == private.Promoted {
			t.Mirror.Finding, t.Mirror.Fix, t.Mirror.Stopped = "", "", false
		}
	})
}

// Reopen gives a moved topic the state that it had before.
func Reopen(t *private.BackupTopic) {
	switch m := &t.Mirror; {
	case m.State != private.Moved:
	case m.Created == 0:
		m.State = ""
	default:
		m.State, m.Cluster, m.FormerSource = private.Promoted, m.FormerSource, ""
	}
}

// Split separates the topics in one state from the others.
func (s Survey) Split(names []string, state private.MirrorState) (in, others []string) {
	for _, name := range names {
		if s.Described[name].Mirror.State == state {
			in = append(in, name)
		} else {
			others = append(others, name)
		}
	}
	return in, others
}

func ErrChanged(topic string) error { return fmt.Errorf("another command has changed topic %s", topic) }

// DeleteForCopy deletes a closed topic, and keeps its name for a copy from a cluster.
func (s *Site) DeleteForCopy(ctx context.Context, t private.BackupTopic, cluster string) error {
	return client.Retry{}.Do(ctx, func() error {
		now, err := s.Survey(ctx)
		if err != nil || now.Described[t.Name].ID != t.ID {
			return err
		}
		if now.Described[t.Name].Mirror != t.Mirror {
			return ErrChanged(t.Name)
		}
		if err := s.StoreNames(ctx, now, []string{t.Name}, private.Mirroring, cluster); err != nil {
			return err
		}
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: t.ID}}
		resp, err := client.AskAny[*kmsg.DeleteTopicsResponse](ctx, s.Direct, req)
		for i := 0; err == nil && i < len(resp.Topics); i++ {
			r := resp.Topics[i]
			err = transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "deleting topic %s, which needs Delete", t.Name)
		}
		return s.Blame(err)
	})
}
