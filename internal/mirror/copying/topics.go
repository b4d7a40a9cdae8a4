package copying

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
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// CreateCopies creates read-only topics like those of the source.
func CreateCopies(ctx context.Context, l *mirror.Link, source mirror.Survey, names []string, state private.MirrorState) error {
	if err := l.State.Update(ctx, func(t *mirror.Table) { forgetOffsets(t, mirror.Sorted(names)) }); err != nil {
		return err
	}
	if err := protect(ctx, l, names); err != nil {
		return err
	}
	topics, err := planCopies(ctx, l, source, names, state)
	return transfer.Worse(err, l.Target.CreateTopics(ctx, topics...))
}

// planCopies returns the topics that it could plan even if others fail.
func planCopies(
	ctx context.Context, l *mirror.Link, source mirror.Survey, names []string, state private.MirrorState,
) (topics []kmsg.CreateTopicsRequestTopic, _ error) {
	if len(names) == 0 {
		return nil, nil
	}
	fit, err := newConfigFit(ctx, l)
	if err != nil {
		return nil, err
	}
	replaced := map[string]mirror.Original{}
	err = l.State.Read(ctx, func(t *mirror.Table) {
		for _, name := range names {
			replaced[name] = mirror.OriginalOf(t, name, mirror.IDText(source.Topics[name].TopicID))
		}
	})
	if err != nil {
		return nil, err
	}
	wanted, ofSource := map[string]map[string]string{}, map[string]map[string]string{}
	unread := l.Source.ReadChosenConfigs(ctx, names, func(name string, c transfer.TopicConfigs) {
		wanted[name], ofSource[name] = fit.initial(name, c, replaced[name]), c.Effective
	})
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		configs, err := fit.accepted(ctx, wanted[name])
		if err != nil {
			return nil, err
		}
		t := source.Topics[name]
		m := private.Mirror{
			State: state, Revision: 1, Cluster: l.Source.ID, TopicID: mirror.IDText(t.TopicID), Created: time.Now().UnixMilli(),
		}
		if configs[metadata.MirrorConfig], err = m.Encode(); err != nil {
			return nil, err
		}
		replicas := max(min(mirror.ReplicationFactor(t), l.Target.Brokers), fit.replicas, 1)
		replicas = cmp.Or(l.Replicas, min(replaced[name].Replicas, l.Target.Brokers), replicas)
		if replaced[name].Successor == "" { // a topic that is copied anew has its own
			maps.Copy(configs, durabilityConfigs(ofSource[name], fit.defaults, replicas))
		}
		topics = append(topics, transfer.NewTopic(name, len(t.Partitions), replicas, configs))
	}
	return topics, l.Source.Blame(unread)
}

// addPartitions raises the number of partitions of topics.
func addPartitions(ctx context.Context, s *mirror.Site, counts map[string]int, state private.MirrorState) (failure error) {
	for name, count := range counts {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: int32(count)}}
		req.Topics[0].UnknownTags.Set(private.MirrorStateTag, []byte(state))
		resp, err := client.AskAny[*kmsg.CreatePartitionsResponse](ctx, s.Direct, req)
		if err != nil {
			return s.Blame(err)
		}
		for _, r := range resp.Topics {
			err := transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "adding partitions to topic %s", name)
			if errors.Is(err, kerr.InvalidPartitions) { // the metadata may have been old
				err = client.Transient(err)
			}
			failure = transfer.Worse(failure, err)
		}
	}
	return s.Blame(failure)
}
