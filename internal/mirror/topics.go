package mirror

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/transfer"
)

// ReplicationFactor returns the lowest of a topic's partitions, since a reassignment adds replicas for a while.
func ReplicationFactor(t *kmsg.MetadataResponseTopic) (replicas int) {
	for i, p := range t.Partitions {
		if i == 0 || len(p.Replicas) < replicas {
			replicas = len(p.Replicas)
		}
	}
	return replicas
}

// CreateTopics ignores those that exist.
func (s *Site) CreateTopics(ctx context.Context, topics ...kmsg.CreateTopicsRequestTopic) error {
	_, err := s.SendCreations(ctx, false, topics...)
	return err
}

func (s *Site) SendCreations(
	ctx context.Context, validateOnly bool, topics ...kmsg.CreateTopicsRequestTopic,
) (last kmsg.CreateTopicsResponseTopic, failure error) {
	err := s.Limit.ForEachCreateRequest(topics, func(req *kmsg.CreateTopicsRequest) error {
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
	return last, s.Blame(transfer.Worse(err, failure))
}
