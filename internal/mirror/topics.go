package mirror

import (
	"cmp"
	"context"
	"errors"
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

// createCopies creates read-only topics like those of the source.
func (l *link) createCopies(ctx context.Context, source survey, names []string, state private.MirrorState) error {
	if err := l.state.update(ctx, func(t *table) { forgetOffsets(t, sorted(names)) }); err != nil {
		return err
	}
	if err := l.protect(ctx, names); err != nil {
		return err
	}
	topics, err := l.planCopies(ctx, source, names, state)
	return transfer.Worse(err, l.target.createTopics(ctx, topics...))
}

// planCopies returns the topics that it could plan even if others fail.
func (l *link) planCopies(
	ctx context.Context, source survey, names []string, state private.MirrorState,
) (topics []kmsg.CreateTopicsRequestTopic, _ error) {
	if len(names) == 0 {
		return nil, nil
	}
	fit, err := l.newConfigFit(ctx)
	if err != nil {
		return nil, err
	}
	replaced := map[string]original{}
	err = l.state.read(ctx, func(t *table) {
		for _, name := range names {
			replaced[name] = originalOf(t, name, idText(source.Topics[name].TopicID))
		}
	})
	if err != nil {
		return nil, err
	}
	wanted, ofSource := map[string]map[string]string{}, map[string]map[string]string{}
	unread := l.source.readConfigs(ctx, names, func(name string, c transfer.TopicConfigs) {
		wanted[name], ofSource[name] = fit.initial(name, c, replaced[name]), c.Effective
	})
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		configs, err := fit.accepted(ctx, wanted[name])
		if err != nil {
			return nil, err
		}
		t := source.Topics[name]
		m := private.Mirror{State: state, Revision: 1, Cluster: l.source.id, TopicID: idText(t.TopicID), Created: time.Now().UnixMilli()}
		if configs[metadata.MirrorConfig], err = m.Encode(); err != nil {
			return nil, err
		}
		replicas := max(min(replicationFactor(t), l.target.brokers), fit.replicas, 1)
		replicas = cmp.Or(l.Replicas, min(replaced[name].Replicas, l.target.brokers), replicas)
		if replaced[name].Successor == "" { // a topic that is copied anew has its own
			maps.Copy(configs, durabilityConfigs(ofSource[name], fit.defaults, replicas))
		}
		topics = append(topics, transfer.NewTopic(name, len(t.Partitions), replicas, configs))
	}
	return topics, l.source.blame(unread)
}

// replicationFactor returns the lowest of a topic's partitions, since a reassignment adds replicas for a while.
func replicationFactor(t *kmsg.MetadataResponseTopic) (replicas int) {
	for i, p := range t.Partitions {
		if i == 0 || len(p.Replicas) < replicas {
			replicas = len(p.Replicas)
		}
	}
	return replicas
}

// deleteForCopy deletes a closed topic, and keeps its name for a copy from a cluster.
func (s *site) deleteForCopy(ctx context.Context, t private.BackupTopic, cluster string) error {
	return client.Retry{}.Do(ctx, func() error {
		now, err := s.survey(ctx)
		if err != nil || now.described[t.Name].ID != t.ID {
			return err
		}
		if now.described[t.Name].Mirror != t.Mirror {
			return errChanged(t.Name)
		}
		if err := s.storeNames(ctx, now, []string{t.Name}, private.Mirroring, cluster); err != nil {
			return err
		}
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: t.ID}}
		resp, err := client.AskAny[*kmsg.DeleteTopicsResponse](ctx, s.Direct, req)
		for i := 0; err == nil && i < len(resp.Topics); i++ {
			r := resp.Topics[i]
			err = transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "deleting topic %s, which needs Delete", t.Name)
		}
		return s.blame(err)
	})
}

// createTopics ignores those that exist.
func (s *site) createTopics(ctx context.Context, topics ...kmsg.CreateTopicsRequestTopic) error {
	_, err := s.sendCreations(ctx, false, topics...)
	return err
}

func (s *site) sendCreations(
	ctx context.Context, validateOnly bool, topics ...kmsg.CreateTopicsRequestTopic,
) (last kmsg.CreateTopicsResponseTopic, failure error) {
	err := s.limit.ForEachCreateRequest(topics, func(req *kmsg.CreateTopicsRequest) error {
		req.ValidateOnly = validateOnly
		resp, err := client.AskAny[*kmsg.CreateTopicsResponse](ctx, s.Direct, req)
		if err != nil {
			return err
		}
		for _, last = range resp.Topics {
			what := "creating topic " + last.Topic
			if last.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				what = "creating topics, which needs Create on the cluster"
			}
			if last.ErrorCode != kerr.TopicAlreadyExists.Code {
				failure = transfer.Worse(failure, transfer.ResponseError(last.ErrorCode, last.ErrorMessage, "%s", what))
			}
		}
		return nil
	})
	return last, s.blame(transfer.Worse(err, failure))
}

// addPartitions raises the number of partitions of topics.
func (s *site) addPartitions(ctx context.Context, counts map[string]int, state private.MirrorState) (failure error) {
	for name, count := range counts {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: int32(count)}}
		req.Topics[0].UnknownTags.Set(private.MirrorStateTag, []byte(state))
		resp, err := client.AskAny[*kmsg.CreatePartitionsResponse](ctx, s.Direct, req)
		if err != nil {
			return s.blame(err)
		}
		for _, r := range resp.Topics {
			err := transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "adding partitions to topic %s", name)
			if errors.Is(err, kerr.InvalidPartitions) { // the metadata may have been old
				err = client.Transient(err)
			}
			failure = transfer.Worse(failure, err)
		}
	}
	return s.blame(failure)
}
